//! Synthetic JSON messages of the kinds that course projects process.

use fastrand::Rng;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use sdtd_driver::messaging::MessageContent;

use crate::quantities::now_ms;

const WORDS: &[&str] = &[
    "the", "my", "a", "cluster", "coffee", "train", "exam", "match", "rain", "weekend", "is",
    "was", "looks", "never", "always", "finally", "great", "awful", "late", "fast", "broken",
    "love", "hate", "today", "tonight", "again", "café", "🎉",
];
const HASHTAGS: &[&str] = &[
    "bigdata",
    "raspberrypi",
    "music",
    "football",
    "weather",
    "travel",
    "linux",
    "food",
];
const CITIES: &[&str] = &[
    "paris",
    "lyon",
    "marseille",
    "toulouse",
    "nantes",
    "grenoble",
    "lille",
    "rouen",
];
const PAGES: &[&str] = &[
    "/",
    "/search",
    "/products",
    "/products/42",
    "/cart",
    "/checkout",
    "/help",
];

/// A kind of invented message: tweets, page views, bike stations or weather readings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum SampleKind {
    /// Short posts with hashtags and 64-bit IDs, keyed by user.
    Tweets,
    /// Page views of a shop, keyed by session.
    Clicks,
    /// Bike stations with the fields of JCDecaux's API, keyed by station.
    Velib,
    /// Readings of weather stations, keyed by city.
    Weather,
}

impl SampleKind {
    /// Generates a message of this kind with a key, a JSON value and the current time.
    pub fn generate(self, random: &mut Rng) -> MessageContent {
        let timestamp_ms = now_ms();
        let (document, key_field) = match self {
            Self::Tweets => (generate_tweet(random, timestamp_ms), "/user/name"),
            Self::Clicks => (generate_click(random, timestamp_ms), "/session"),
            Self::Velib => (generate_bike_station(random, timestamp_ms), "/name"),
            Self::Weather => (generate_weather(random, timestamp_ms), "/city"),
        };
        let key = document.pointer(key_field).and_then(Value::as_str);
        MessageContent {
            key: key.map(|key| key.to_owned().into()),
            value: Some(document.to_string().into()),
            headers: Vec::new(),
            timestamp_ms,
        }
    }
}

/// Picks one of the choices at random, earlier ones more often, so that rankings of the samples
/// have a winner.
fn pick_skewed<'a>(random: &mut Rng, choices: &[&'a str]) -> &'a str {
    let first = random.usize(..choices.len());
    let second = random.usize(..choices.len());
    choices[first.min(second)]
}

/// Generates a tweet. Like a real ID, its ID is too large to be exact as a floating-point number.
fn generate_tweet(random: &mut Rng, timestamp_ms: i64) -> Value {
    let user = random.u32(1..5000);
    let hashtag = pick_skewed(random, HASHTAGS);
    let words: Vec<&str> = (0..random.usize(5..30))
        .map(|_| pick_skewed(random, WORDS))
        .collect();
    json!({
        "id": (timestamp_ms << 20) + random.i64(0..1 << 20), "timestamp_ms": timestamp_ms,
        "user": { "id": user, "name": format!("user{user}"), "followers": user * 7919 % 20_000 },
        "text": format!("{} #{hashtag}", words.join(" ")), "hashtags": [hashtag],
        "place": pick_skewed(random, CITIES), "retweets": random.u32(..20).pow(2),
    })
}

fn generate_click(random: &mut Rng, timestamp_ms: i64) -> Value {
    let user = random.u32(1..2000);
    json!({
        "timestamp_ms": timestamp_ms, "user": user, "session": format!("{user}-{}", timestamp_ms / 1_800_000),
        "page": pick_skewed(random, PAGES), "device": pick_skewed(random, &["phone", "desktop", "tablet"]),
        "status": if random.u8(..50) == 0 { 500 } else { 200 }, "duration_ms": random.u32(3..40).pow(2),
    })
}

/// Generates the state of a bike station. A station keeps its address and size, and fills and
/// empties slowly.
fn generate_bike_station(random: &mut Rng, timestamp_ms: i64) -> Value {
    let number = random.u32(1..=200);
    let stands = 15 + number % 25;
    let city = CITIES[number as usize % CITIES.len()];
    let level = (timestamp_ms as f64 / 60_000.0 + f64::from(number)).sin() / 2.0 + 0.5;
    let bikes = (level * f64::from(stands)).round() as u32;
    json!({
        "number": number, "contract_name": city, "name": format!("{city}-{number}"),
        "address": format!("{number} rue de la Gare"), "status": "OPEN", "bike_stands": stands,
        "available_bikes": bikes, "available_bike_stands": stands - bikes, "last_update": timestamp_ms,
    })
}

/// Generates a weather reading, whose temperature follows the time of day.
fn generate_weather(random: &mut Rng, timestamp_ms: i64) -> Value {
    let city = random.usize(..CITIES.len());
    let daytime = -(timestamp_ms as f64 / 86_400_000.0 * std::f64::consts::TAU).cos();
    let temperature = 9.0 + city as f64 + 5.0 * daytime + random.f64();
    json!({
        "timestamp_ms": timestamp_ms, "city": CITIES[city], "temperature_c": (temperature * 10.0).round() / 10.0,
        "humidity_percent": random.u32(55..80), "pressure_hpa": random.u32(1010..1018), "wind_kmh": random.u32(..35),
    })
}
