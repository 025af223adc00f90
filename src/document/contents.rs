//! What a report says, in English and in French.

use sdtd_drill::{Milestone, PastDrill};
use sdtd_driver::messaging::BatchCompression;
use sdtd_facts::Facts;
use sdtd_model::text_for_people::{describe_version, group_digits};
use sdtd_plan::ClusterState;
use sdtd_plan::Diagram;
use sdtd_traffic::{BenchResult, Bottleneck, PayloadKind, SecondMeasurement, format_local_time};

use crate::report::SecretMask;

use super::settings::list_settings;
use super::{Block, Chart, Document, Language};

/// How many of the last benchmarks are shown.
const MAX_BENCHMARKS: usize = 5;
/// The maximum number of points in a chart. A longer benchmark is downsampled.
const MAX_CHART_POINTS: usize = 120;

/// All that a report is made from.
pub struct ReportSources<'a> {
    /// The diagram of the cluster's hosts and instances.
    pub diagram: Diagram,
    /// The facts of the hosts that responded.
    pub facts: &'a Facts,
    /// What those hosts agree on.
    pub state: &'a ClusterState,
    /// The inventory's text.
    pub inventory: &'a str,
    /// All benchmarks, the oldest first.
    pub benchmarks: Vec<BenchResult>,
    /// All drills, the oldest first.
    pub drills: Vec<PastDrill>,
    /// The mask with the known secrets.
    pub mask: &'a SecretMask,
    /// The present time, in milliseconds since 1970.
    pub time_ms: i64,
}

/// Builds the report of a cluster.
#[must_use]
pub fn build_document(sources: &ReportSources<'_>, language: Language) -> Document {
    let name = &sources.diagram.title;
    let mut document = Document {
        language,
        title: language.pick(format!("The cluster {name}"), format!("Le cluster {name}")),
        blocks: Vec::new(),
    };

    let time = format_local_time(sources.time_ms);
    let version = env!("CARGO_PKG_VERSION");
    document.add_paragraph(
        format!("Written by sdtd {version} on {time}."),
        format!("Rédigé par sdtd {version} le {time}."),
    );

    document.add_section("Architecture", "Architecture");
    document
        .blocks
        .push(Block::Diagram(sources.diagram.clone()));
    document.add_hosts(sources);
    document.add_versions(sources);
    document.add_settings(sources);
    document.add_benchmarks(&sources.benchmarks);
    document.add_drills(sources);
    document
}

impl Document {
    fn add_section(&mut self, english: &str, french: &str) {
        let heading = self.language.pick(english, french);
        self.blocks.push(Block::Section(heading.to_owned()));
    }

    fn add_paragraph(&mut self, english: impl Into<String>, french: impl Into<String>) {
        let text = self.language.pick(english.into(), french.into());
        self.blocks.push(Block::Paragraph(text));
    }

    /// Each header is in English and in French.
    fn add_table(&mut self, headers: &[[&'static str; 2]], rows: Vec<Vec<String>>) {
        let headers = headers.iter().map(|[en, fr]| self.language.pick(*en, *fr));
        self.blocks.push(Block::Table {
            headers: headers.collect(),
            rows,
        });
    }

    fn add_hosts(&mut self, sources: &ReportSources<'_>) {
        let language = self.language;
        let mut rows = Vec::new();
        for host in &sources.diagram.hosts {
            let mut row = vec![host.name.clone(), host.address.clone()];
            row.extend(match sources.facts.get(host.name.as_str()) {
                Some(facts) => [
                    format!("{}, {}", facts.os, facts.arch),
                    facts.cpus.to_string(),
                    format!(
                        "{} {}",
                        self.count(facts.memory_mb),
                        language.pick("MiB", "Mio")
                    ),
                ],
                None => [language.pick("no answer", "pas de réponse"), "?", "?"].map(str::to_owned),
            });
            rows.push(row);
        }

        self.add_section("Hosts", "Hôtes");
        let headers = [
            ["Host", "Hôte"],
            ["Address", "Adresse"],
            ["System", "Système"],
            ["Cores", "Cœurs"],
            ["Memory", "Mémoire"],
        ];
        self.add_table(&headers, rows);
    }

    /// The hosts' records say what is installed, which the inventory may leave open.
    fn add_versions(&mut self, sources: &ReportSources<'_>) {
        self.add_section("Versions", "Versions");
        let Some(record) = &sources.state.shared else {
            return self.add_paragraph(
                "No host that answers has this cluster. The report shows what its inventory plans.",
                "Aucun hôte qui répond n'a ce cluster. Le rapport montre ce que prévoit son \
                 inventaire.",
            );
        };

        let (mut rows, mut packages) = (Vec::new(), Vec::new());
        for (service, version) in &record.versions {
            let instances = record.placement.keys();
            let count = instances
                .filter(|id| id.service.as_str() == service)
                .count();
            let version = if describe_version(version) == version {
                version.as_str()
            } else {
                self.language
                    .pick("the distribution's", "celle de la distribution")
            };
            if count == 0 {
                packages.push(format!("{service} {version}"));
            } else {
                rows.push(vec![service.clone(), version.to_owned(), count.to_string()]);
            }
        }
        self.add_table(&[["Service"; 2], ["Version"; 2], ["Instances"; 2]], rows);
        if !packages.is_empty() {
            let packages = packages.join(", ");
            self.add_paragraph(
                format!("They use these runtimes and tools: {packages}."),
                format!("Ils utilisent ces environnements et outils : {packages}."),
            );
        }
    }

    fn add_settings(&mut self, sources: &ReportSources<'_>) {
        self.add_section("Settings", "Réglages");
        self.add_paragraph(
            "The inventory names these settings. All others have sdtd's defaults.",
            "L'inventaire fixe ces réglages. Tous les autres ont les valeurs par défaut de sdtd.",
        );
        let rows = list_settings(sources.inventory, sources.mask);
        self.add_table(&[["Setting", "Réglage"], ["Value", "Valeur"]], rows);
    }

    fn add_benchmarks(&mut self, all: &[BenchResult]) {
        self.add_section("Benchmarks", "Mesures de performance");
        if all.is_empty() {
            self.add_paragraph(
                "None has run from this machine. The command is: sdtd bench",
                "Aucune n'a été lancée depuis cette machine. La commande est : sdtd bench",
            );
        }
        for result in &all[all.len().saturating_sub(MAX_BENCHMARKS)..] {
            self.add_benchmark(result);
        }
    }

    fn add_benchmark(&mut self, result: &BenchResult) {
        let language = self.language;
        let workload = &result.workload;
        let rate = match workload.bytes_per_s {
            Some(rate) => self.rate(rate as f64),
            None => language.pick("highest rate", "débit maximal").to_owned(),
        };
        let heading = format!("{}, {rate}", format_local_time(result.time_ms));
        self.blocks.push(Block::Subsection(heading));

        let mut messages = match workload.payload {
            PayloadKind::RandomBytes(size) => {
                format!("{} {}", self.count(size), language.pick("bytes", "octets"))
            }
            PayloadKind::Sample(_) => "JSON".to_owned(),
        };
        if workload.compression != BatchCompression::None {
            messages += language.pick(", compressed", ", compressés");
        }
        if !workload.is_read_back {
            messages += language.pick(", not read", ", non relus");
        }
        let limit = match result.verdict.bottleneck {
            Some(Bottleneck::Generator) => language.pick("load generator", "générateur de charge"),
            Some(Bottleneck::Disk) => language.pick("disk", "disque"),
            Some(Bottleneck::Network) => language.pick("network", "réseau"),
            Some(Bottleneck::Cpu) => language.pick("CPU", "processeur"),
            None => language.pick("none found", "aucune trouvée"),
        };

        let latency = result.steady.acknowledged.latency_ms;
        let headers = [
            ["Brokers"; 2],
            ["Replicas", "Réplicas"],
            ["Messages"; 2],
            ["Reached", "Atteint"],
            ["Median latency", "Latence médiane"],
            ["99th percentile", "99e centile"],
            ["Limit", "Limite"],
        ];
        let row = vec![
            result.brokers.to_string(),
            workload.replicas.to_string(),
            messages,
            self.rate(result.steady.throughput()),
            format!("{} ms", language.decimal(latency.p50, 1)),
            format!("{} ms", language.decimal(latency.p99, 1)),
            limit.to_owned(),
        ];
        self.add_table(&headers, vec![row]);
        self.add_charts(&result.steady.series);
    }

    fn add_charts(&mut self, series: &[SecondMeasurement]) {
        if series.len() < 2 {
            return;
        }

        let mut rates = Vec::new();
        let mut latencies = Vec::new();
        for seconds in series.chunks(series.len().div_ceil(MAX_CHART_POINTS)) {
            let bytes: u64 = seconds.iter().map(|second| second.bytes).sum();
            rates.push(bytes as f64 / seconds.len() as f64 / 1e6);
            latencies.push(
                seconds
                    .iter()
                    .map(|second| second.max_latency_ms)
                    .fold(0.0, f64::max),
            );
        }

        let language = self.language;
        for (title, values) in [
            (language.pick("Written, MB/s", "Écrit, Mo/s"), rates),
            (
                language.pick("Highest latency, ms", "Latence maximale, ms"),
                latencies,
            ),
        ] {
            self.blocks.push(Block::Chart(Chart {
                title,
                seconds: series.len(),
                values,
            }));
        }
    }

    fn add_drills(&mut self, sources: &ReportSources<'_>) {
        self.add_section("Fault drills", "Exercices de panne");
        if sources.drills.is_empty() {
            return self.add_paragraph(
                "None has run from this machine. The command is: sdtd drill run kill-leader",
                "Aucun n'a été lancé depuis cette machine. La commande est : sdtd drill run \
                 kill-leader",
            );
        }

        self.add_paragraph(
            "A client writes numbered messages during each fault. Afterwards, every acknowledged \
             message is looked for. This is the last run of each drill.",
            "Un client écrit des messages numérotés pendant chaque panne. Ensuite, chaque message \
             acquitté est recherché. Voici la dernière exécution de chaque exercice.",
        );
        for (index, drill) in sources.drills.iter().enumerate() {
            let later = &sources.drills[index + 1..];
            if later.iter().all(|other| other.title != drill.title) {
                self.add_drill(drill, sources.mask);
            }
        }
    }

    fn add_drill(&mut self, drill: &PastDrill, mask: &SecretMask) {
        let language = self.language;
        let title = language.pick(None, drill.french_title.clone());
        self.blocks.push(Block::Subsection(
            title.unwrap_or_else(|| drill.title.clone()),
        ));

        let verdict = if drill.wrong.is_empty() {
            language.pick("✓ passed", "✓ réussi")
        } else {
            language.pick("✗ failed", "✗ échoué")
        };
        let headers = [
            ["Time", "Date"],
            ["Target", "Cible"],
            ["Acknowledged", "Acquittés"],
            ["Lost", "Perdus"],
            ["Writes paused", "Pause des écritures"],
            ["Verdict"; 2],
        ];
        let cells = [
            Some(format_local_time(drill.time_ms.cast_signed())),
            drill.target.clone(),
            drill.acknowledged.map(|count| self.count(count)),
            drill.lost.map(|count| self.count(count as u64)),
            (drill.pause_ms).map(|ms| format!("{} s", language.decimal(ms as f64 / 1e3, 1))),
            Some(verdict.to_owned()),
        ];
        let row = cells.map(|cell| cell.unwrap_or_else(|| "–".to_owned()));
        self.add_table(&headers, vec![row.to_vec()]);
        for wrong in &drill.wrong {
            self.blocks
                .push(Block::Paragraph(mask.mask_for_sharing(wrong)));
        }

        let mut events = Vec::new();
        for (milestone, after_ms) in &drill.timeline.0 {
            let text = match milestone {
                Milestone::Fault => language.pick("the fault begins", "début de la panne"),
                Milestone::Noticed => language.pick("the others notice it", "panne détectée"),
                Milestone::NewLeader => language.pick("a new leader", "nouveau leader"),
                Milestone::Back => language.pick("the target is back", "retour de la cible"),
                Milestone::InSync => language.pick("all are in sync", "tout est synchronisé"),
            };
            events.push((*after_ms as f64 / 1e3, text));
        }
        if !events.is_empty() {
            self.blocks.push(Block::Timeline(events));
        }
    }

    fn count(&self, number: u64) -> String {
        group_digits(number, self.language.pick(",", "\u{202f}"))
    }

    fn rate(&self, bytes_per_s: f64) -> String {
        let unit = self.language.pick("MB/s", "Mo/s");
        let decimals = if bytes_per_s < 1e6 { 3 } else { 1 };
        format!(
            "{} {unit}",
            self.language.decimal(bytes_per_s / 1e6, decimals)
        )
    }
}
