//! A client that writes rows to Cassandra while a test changes or breaks the cluster, and checks
//! that none is lost.
//!
//! It speaks version 4 of the native protocol, and does what drivers do: if a server fails, it
//! retries the request on another one. All statements have the consistency level `QUORUM`.

use std::collections::BTreeSet;
use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::{HOSTS, address};
use crate::support::harness::report_progress;
use crate::support::load::{ROLL_PAUSE_MS, assert_pause_within};

const CQL_PORT: u16 = 9042;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a request is made before it counts as failed: twice on each host.
const MAX_ATTEMPTS: usize = 2 * HOSTS.len();
/// The pause after an attempt that failed, and between two rows.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const ROW_PAUSE: Duration = Duration::from_millis(20);
/// The number of partitions over which the rows are spread.
const PARTITIONS: u64 = 16;

/// The protocol's opcodes, and the code of the consistency level `QUORUM`.
const OPCODE_ERROR: u8 = 0x00;
const OPCODE_STARTUP: u8 = 0x01;
const OPCODE_QUERY: u8 = 0x07;
const OPCODE_AUTH_RESPONSE: u8 = 0x0f;
const QUORUM: u16 = 0x0004;

const SCHEMA: [&str; 2] = [
    "create keyspace lab with replication = {'class': 'NetworkTopologyStrategy', 'dc1': 3}",
    "create table lab.rows (part bigint, n bigint, primary key (part, n))",
];

/// A connection to one server.
struct Connection(TcpStream);

impl Connection {
    fn open(host: &str) -> io::Result<Self> {
        let server = format!("{}:{CQL_PORT}", address(host));
        let server: SocketAddr = server.parse().unwrap();
        let stream = TcpStream::connect_timeout(&server, CONNECT_TIMEOUT)?;
        stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
        stream.set_nodelay(true)?;
        let mut connection = Self(stream);
        let authenticator =
            connection.request(OPCODE_STARTUP, b"\x00\x01\x00\x0bCQL_VERSION\x00\x053.0.0")?;
        if !authenticator.is_empty() {
            let login = b"\0admin\0rows-password";
            connection.request(
                OPCODE_AUTH_RESPONSE,
                &[&length_prefix(login)[..], login].concat(),
            )?;
        }
        Ok(connection)
    }

    /// Sends a request, and returns the body of the response.
    fn request(&mut self, opcode: u8, body: &[u8]) -> io::Result<Vec<u8>> {
        let mut message = vec![4, 0, 0, 0, opcode];
        message.extend(length_prefix(body));
        message.extend(body);
        self.0.write_all(&message)?;

        let mut header = [0; 9];
        self.0.read_exact(&mut header)?;
        let [_, _, _, _, response_opcode, length @ ..] = header;
        let length = usize::try_from(u32::from_be_bytes(length)).unwrap();
        let mut response = vec![0; length];
        self.0.read_exact(&mut response)?;

        if response_opcode == OPCODE_ERROR {
            // The message follows the error code and its own length.
            let text = response.get(6..).unwrap_or_default();
            return Err(io::Error::other(String::from_utf8_lossy(text).into_owned()));
        }
        Ok(response)
    }

    /// Runs a statement, and returns its result as the protocol encodes it.
    fn execute(&mut self, statement: &str) -> io::Result<Vec<u8>> {
        let mut body = length_prefix(statement.as_bytes()).to_vec();
        body.extend(statement.as_bytes());
        body.extend(QUORUM.to_be_bytes());
        body.push(0);
        self.request(OPCODE_QUERY, &body)
    }
}

/// Returns the big-endian length prefix of a string or a frame body.
fn length_prefix(bytes: &[u8]) -> [u8; 4] {
    u32::try_from(bytes.len()).unwrap().to_be_bytes()
}

/// A client that is connected to one server, and fails over to the next server on errors.
#[derive(Default)]
struct Client {
    connection: Option<Connection>,
    /// The number of connection attempts so far.
    opened: usize,
}

impl Client {
    /// Runs a statement, on another server if one fails.
    ///
    /// # Errors
    /// The last error, if no attempt succeeds.
    fn execute(&mut self, statement: &str) -> io::Result<Vec<u8>> {
        let mut result = self.try_execute(statement);
        for _ in 1..MAX_ATTEMPTS {
            if result.is_ok() {
                break;
            }
            std::thread::sleep(RETRY_PAUSE);
            result = self.try_execute(statement);
        }
        result
    }

    /// Runs a statement once. The connection is only kept if that succeeds.
    fn try_execute(&mut self, statement: &str) -> io::Result<Vec<u8>> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                let host = HOSTS[self.opened % HOSTS.len()];
                self.opened += 1;
                Connection::open(host)?
            }
        };
        let result = connection.execute(statement)?;
        self.connection = Some(connection);
        Ok(result)
    }

    /// Returns the numbers of all rows.
    fn read_rows(&mut self) -> io::Result<BTreeSet<u64>> {
        let result = self.execute("select n from lab.rows")?;
        // The table's description, with the names `lab`, `rows` and `n`, takes 32 bytes. Then each
        // row has the length of its number, and the number.
        let rows = result.get(32..).unwrap_or_default();
        let numbers = rows.as_chunks::<12>().0.iter().map(|row| {
            let number = row[4..].try_into().unwrap();
            u64::from_be_bytes(number)
        });
        Ok(numbers.collect())
    }
}

/// What a writer has done so far.
#[derive(Default)]
struct WriteRecord {
    acknowledged: BTreeSet<u64>,
    /// The errors of requests that failed despite retries.
    failures: Vec<String>,
    /// The longest time that a write took since the last check, with all attempts.
    longest: Duration,
}

/// Writes rows, one after another, until it is dropped.
pub struct RowWriter {
    record: Arc<Mutex<WriteRecord>>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl RowWriter {
    /// Creates a table with three replicas, and starts to write to it.
    pub fn start() -> Self {
        let mut client = Client::default();
        for statement in SCHEMA {
            client.execute(statement).expect("the table is created");
        }
        HOSTS[..3].iter().for_each(|host| wait_for_table(host));

        let record = Arc::<Mutex<WriteRecord>>::default();
        let stop = Arc::<AtomicBool>::default();
        let (shared_record, shared_stop) = (Arc::clone(&record), Arc::clone(&stop));
        let write = move || write_rows(&mut client, &shared_record, &shared_stop);
        Self {
            record,
            stop,
            thread: Some(std::thread::spawn(write)),
        }
    }

    /// Checks that no write failed, that none took too long since the last check, and that all
    /// acknowledged rows are there. `change` names what was done to the cluster.
    pub fn assert_all_rows(&self, change: &str) {
        let (acknowledged, failures, longest) = {
            let mut record = lock(&self.record);
            let longest = std::mem::take(&mut record.longest);
            let failures = record.failures.clone();
            (record.acknowledged.clone(), failures, longest)
        };

        let longest = u64::try_from(longest.as_millis()).unwrap();
        report_progress(&format!("{change}: the longest write took {longest} ms"));
        Self::assert_stored(&acknowledged, change);
        assert!(failures.is_empty(), "{change}: failed writes: {failures:?}");
        assert_pause_within(longest, ROLL_PAUSE_MS);
    }

    /// Stops writing without waiting for the write in flight, and returns the acknowledged rows.
    pub fn stop(mut self) -> BTreeSet<u64> {
        self.thread = None;
        lock(&self.record).acknowledged.clone()
    }

    /// Checks that the table has all these rows.
    pub fn assert_stored(acknowledged: &BTreeSet<u64>, change: &str) {
        let rows = Client::default().read_rows().expect("the rows are read");
        let lost: Vec<&u64> = acknowledged.difference(&rows).collect();
        let count = acknowledged.len();
        report_progress(&format!(
            "{change}: {count} rows acknowledged, {} lost",
            lost.len()
        ));
        assert!(count > 0, "{change}: nothing was written");
        assert!(lost.is_empty(), "{change}: lost rows: {lost:?}");
    }
}

impl Drop for RowWriter {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

/// Waits until a server knows the new table, as drivers wait for schema agreement.
fn wait_for_table(host: &str) {
    let began = Instant::now();
    while let Err(error) = Connection::open(host)
        .and_then(|mut connection| connection.execute("select n from lab.rows"))
    {
        assert!(began.elapsed() < Duration::from_secs(90), "{host}: {error}");
        std::thread::sleep(RETRY_PAUSE);
    }
}

fn lock(record: &Mutex<WriteRecord>) -> MutexGuard<'_, WriteRecord> {
    record.lock().expect("no thread panicked with the record")
}

/// Writes rows numbered from 0 and reads each back, until `stop` is set.
fn write_rows(client: &mut Client, record: &Mutex<WriteRecord>, stop: &AtomicBool) {
    for n in 0_u64.. {
        if stop.load(Ordering::SeqCst) {
            return;
        }
        let part = n % PARTITIONS;
        let began = Instant::now();
        let result = client.execute(&format!(
            "insert into lab.rows (part, n) values ({part}, {n})"
        ));
        let read = client.execute(&format!(
            "select n from lab.rows where part = {part} and n = {n}"
        ));

        let mut record = lock(record);
        if !read
            .as_ref()
            .is_ok_and(|rows| rows.ends_with(&n.to_be_bytes()))
        {
            record.failures.push(format!("reading row {n}: {read:?}"));
        }
        record.longest = record.longest.max(began.elapsed());
        match result {
            Ok(_) => _ = record.acknowledged.insert(n),
            Err(error) => record.failures.push(format!("row {n}: {error}")),
        }
        drop(record);
        std::thread::sleep(ROW_PAUSE);
    }
}
