//! Parses the output of the facts script.
//!
//! 1. The facts lie between the lines `begin` and `end`. A login banner before them is skipped, and
//!    output that lacks either line is rejected.
//! 2. A fact is a line of fields with tabs between them. Unknown lines are ignored.
//! 3. A file's content follows its `text` line. Each content line is prefixed with `|`, so that no
//!    file can inject a fact. A `path` fact ends at a NUL, since a link's target may have lines.
//! 4. The output of a tool lies unchanged between `raw` and `end-raw`.
//! 5. Numbers are parsed into 32 bits where they fit, so that the planner's sums can't overflow.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use tracing::debug;

use sdtd_model::id::CpuArchitecture;
use sdtd_model::syntax::is_word;

use crate::ledger::{Ledger, NeighborCluster, PathClaim};
use crate::model::{
    DirFact, DiskSpace, FileFact, HostFacts, ListeningPort, UnitFact, UnitState, is_garbled,
};
use crate::record::{HostRecord, RECORD_FORMAT};
use crate::request::{FactsRequest, MAX_FILE_BYTES, split_state_file};
use crate::validation::{GARBLED_TEXT, drop_invalid_entries, invalid_record_field, sanitize_facts};

/// Why a host's facts can't be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FactsError {
    /// The output is truncated, or does not come from the facts script.
    #[error(
        "its answer is incomplete ({0}): the login shell prints something itself, or the \
         connection was lost"
    )]
    Torn(String),
    /// No packages exist for the host's architecture.
    #[error("its architecture `{0}` is not supported: use x86_64, aarch64 or armhf")]
    Arch(String),
    /// The host's record can't be parsed.
    #[error("sdtd's record on the host can't be read: {0}")]
    Record(String),
    /// A newer sdtd wrote the host's record.
    #[error(
        "sdtd's record on the host has format {0}, but this sdtd knows formats up to \
         {RECORD_FORMAT}: use a newer sdtd"
    )]
    Newer(u32),
    /// A build from before version 1.0.0 wrote the host's record.
    #[error(
        "a build of sdtd from before 1.0.0 deployed this cluster, and this version can't take it \
         over: copy your data out, run `sdtd destroy` with that build, and deploy again"
    )]
    Unreleased,
}

/// Parses the output of [`FactsRequest::to_script`] into validated facts.
///
/// # Errors
/// A [`FactsError`] if the output is truncated, the architecture is not supported, or the record
/// has another format.
pub fn parse_facts(output: &str, request: &FactsRequest) -> Result<HostFacts, FactsError> {
    let mut lines = output
        .split('\n')
        .skip_while(|line| *line != "begin\t1")
        .peekable();
    if lines.next().is_none() {
        return Err(FactsError::Torn("the beginning is missing".to_owned()));
    }

    let mut reader = FactsReader::default();
    while let Some(line) = lines.next() {
        if line.starts_with("path\t") {
            let mut fact = line.to_owned();
            while let Some(more) = lines.next_if(|_| !fact.ends_with('\0')) {
                fact.extend(["\n", more]);
            }
            reader.read_path(fact.trim_end_matches('\0'));
            continue;
        }

        let fields: Vec<&str> = line.split('\t').collect();
        let mut text = Vec::new();
        while let Some(next) = lines.next_if(|next| next.starts_with('|')) {
            text.push(&next[1..]);
        }

        match fields[..] {
            ["end", ..] => return reader.finish(request),
            ["raw", kind, ref asked @ ..] => {
                let said: Vec<&str> = lines.by_ref().take_while(|l| *l != "end-raw").collect();
                reader.read_tool_output(kind, asked, &said);
            }
            _ => reader.read_line(&fields, &text),
        }
    }
    Err(FactsError::Torn("the end is missing".to_owned()))
}

/// The process of `stat` itself. It has just started, so its modification time is the host's
/// present time.
const OWN_PROCESS_PATH: &str = "/proc/self/";

/// How the line of `/etc/passwd` ends for a user that `add_user` in `steps.sh` has created.
const SERVICE_ACCOUNT_END: &str = "::/nonexistent:/usr/sbin/nologin";

/// What the facts script printed about a unit.
struct UnitFields<'a> {
    state: &'a str,
    pid: &'a str,
    restarts: &'a str,
    enabled: &'a str,
    /// The fingerprint of the configuration with which the unit was started.
    running: &'a str,
}

/// The uptime and memory of a unit's main process, from `/proc`.
struct ProcessUsage {
    uptime_s: u64,
    memory_mb: u64,
}

/// The values from which the architecture is derived. Any of these may be empty.
#[derive(Default)]
struct ArchitectureFields {
    /// The kernel's name for the machine, such as `aarch64`.
    machine: String,
    /// The word size of the userland: `32` or `64`.
    bits: String,
    /// Debian's name for the CPU architecture, such as `arm64`.
    debian: String,
}

/// Collects the facts of a host while the script's output is parsed.
#[derive(Default)]
struct FactsReader {
    /// The facts that are a single value, by name.
    values: BTreeMap<String, String>,
    kernel: ArchitectureFields,
    disks: BTreeMap<String, DiskSpace>,
    users: BTreeSet<String>,
    service_accounts: BTreeSet<String>,
    damaged_files: BTreeSet<String>,
    files: BTreeMap<String, FileFact>,
    /// File sizes in bytes. They show whether a file's last line ends with a newline.
    file_sizes: BTreeMap<String, usize>,
    dirs: BTreeMap<String, DirFact>,
    empty: BTreeSet<String>,
    folder_sizes: BTreeMap<String, u64>,
    links: BTreeMap<String, String>,
    store: BTreeSet<String>,
    used: BTreeSet<String>,
    addresses: BTreeSet<Ipv4Addr>,
    mac_addresses: BTreeMap<Ipv4Addr, String>,
    markers: BTreeSet<String>,
    units: BTreeMap<String, UnitFact>,
    processes: BTreeMap<u32, ProcessUsage>,
    frozen_pids: BTreeSet<u32>,
    listening: Vec<ListeningPort>,
    resolves: BTreeMap<String, String>,
}

impl FactsReader {
    /// `text` is the content of a file that follows the line.
    fn read_line(&mut self, fields: &[&str], text: &[&str]) {
        match *fields {
            ["kernel", machine, bits, debian] => {
                self.kernel = ArchitectureFields {
                    machine: machine.to_owned(),
                    bits: bits.to_owned(),
                    debian: debian.to_owned(),
                };
            }
            ["text", path] => {
                let size = self.file_sizes.get(path).copied().unwrap_or_default();
                if let Some(file) = self.files.get_mut(path) {
                    file.text = join_file_lines(text, size);
                }
            }
            ["oversized", path] => {
                if let Some(file) = self.files.get_mut(path) {
                    GARBLED_TEXT.clone_into(&mut file.text);
                }
            }
            ["empty", path] => _ = self.empty.insert(path.to_owned()),
            ["size", path, kib] => {
                if let Some(kib) = parse_kib(kib) {
                    self.folder_sizes.insert(path.to_owned(), kib * 1024);
                }
            }
            ["store", name] => _ = self.store.insert(name.to_owned()),
            ["address", address] => self.addresses.extend(address.parse::<Ipv4Addr>()),
            ["mac", address, mac] => {
                let entry = address.parse().map(|address| (address, mac.to_owned()));
                self.mac_addresses.extend(entry);
            }
            ["used", name] => _ = self.used.insert(name.to_owned()),
            ["marker", path] => _ = self.markers.insert(path.to_owned()),
            ["damaged", path] => _ = self.damaged_files.insert(path.to_owned()),
            ["unit", name, state, pid, restarts, enabled, running] => {
                let unit = UnitFields {
                    state,
                    pid,
                    restarts,
                    enabled,
                    running,
                };
                self.read_unit(name, &unit);
            }
            ["resolves", name, address] => {
                self.resolves.insert(name.to_owned(), address.to_owned());
            }
            ["process", pid, uptime, anon_kb] => {
                if let Ok(pid) = pid.parse() {
                    let usage = ProcessUsage {
                        uptime_s: uptime.parse::<u32>().unwrap_or(0).into(),
                        memory_mb: parse_kib(anon_kb).unwrap_or(0) / 1024,
                    };
                    self.processes.insert(pid, usage);
                }
            }
            ["frozen", pid] => self.frozen_pids.extend(pid.parse::<u32>()),
            ["listen", local, ref who @ ..] => {
                self.listening.extend(parse_ss_listener(
                    local,
                    who.first().copied().unwrap_or_default(),
                ));
            }
            ["listen-hex", local] => self.listening.extend(parse_proc_listener(local)),
            [name, value] => _ = self.values.insert(name.to_owned(), value.to_owned()),
            _ => {}
        }
    }

    /// Parses the output of `df` or `getent` for the paths or names in `asked`.
    fn read_tool_output(&mut self, kind: &str, asked: &[&str], said: &[&str]) {
        match kind {
            // After its header, `df` prints one line per path. If a line is missing, the lines
            // can't be matched to the paths.
            "disks" if said.len() == asked.len() + 1 => {
                for (path, line) in asked.iter().zip(&said[1..]) {
                    if let Some(disk) = parse_df_line(line) {
                        self.disks.insert((*path).to_owned(), disk);
                    }
                }
            }
            "disks" if !asked.is_empty() => {
                debug!(?asked, ?said, "`df` did not answer for each path")
            }
            "users" => {
                for line in said {
                    if let Some((name, _)) = line.split_once(':') {
                        self.users.insert(name.to_owned());
                        if line.ends_with(SERVICE_ACCOUNT_END) {
                            self.service_accounts.insert(name.to_owned());
                        }
                    }
                }
            }
            // If a name did not resolve, the addresses can't be matched to the names. The script
            // then reports each name separately.
            "names" => {
                let found: Vec<String> = said
                    .iter()
                    .copied()
                    .filter_map(parse_first_address)
                    .collect();
                if found.len() == asked.len() {
                    let names = asked.iter().map(|name| (*name).to_owned());
                    self.resolves.extend(names.zip(found));
                }
            }
            _ => {}
        }
    }

    /// Parses what `stat` printed about a path. `mode` is in hexadecimal, with the kind of file in
    /// the upper bits, and `shown` is `a -> b` for a link.
    fn read_path(&mut self, fact: &str) {
        let fields: Vec<&str> = fact.splitn(7, '\t').collect();
        let [_, path, mode, owner, size, time, shown] = fields[..] else {
            return;
        };
        if path == OWN_PROCESS_PATH {
            self.values.insert("time".to_owned(), time.to_owned());
            return;
        }
        let Ok(bits) = u32::from_str_radix(mode, 16) else {
            return;
        };
        let path = path.to_owned();
        let owner = owner.to_owned();
        let mode = format!("{:04o}", bits & 0o7777);

        // The file types of inode(7): S_IFDIR, S_IFREG and S_IFLNK.
        match bits & 0o170_000 {
            0o040_000 => _ = self.dirs.insert(path, DirFact { mode, owner }),
            0o100_000 => {
                // The file's content follows in a later `text` line.
                let text = String::new();
                let size = size.parse().unwrap_or(0);
                self.file_sizes.insert(path.clone(), size);
                self.files.insert(path, FileFact { text, mode, owner });
            }
            0o120_000 => {
                let to = parse_link_target(&path, shown);
                self.links.extend(to.map(|to| (path, to)));
            }
            _ => {}
        }
    }

    fn read_unit(&mut self, name: &str, unit: &UnitFields<'_>) {
        let UnitFields {
            state,
            pid,
            restarts,
            enabled,
            running,
        } = *unit;
        let state = UnitState::from(state);
        let fact = UnitFact {
            active: matches!(
                state,
                UnitState::Active | UnitState::Activating | UnitState::Reloading
            ),
            state,
            enabled: enabled == "enabled",
            pid: pid.parse().ok().filter(|pid| *pid > 0),
            restarts: restarts.parse::<u32>().unwrap_or(0),
            running: Some(running.trim().to_owned()).filter(|r| !r.is_empty()),
            ..UnitFact::default()
        };
        self.units.insert(name.to_owned(), fact);
    }

    fn finish(mut self, request: &FactsRequest) -> Result<HostFacts, FactsError> {
        for unit in self.units.values_mut() {
            if let Some(process) = unit.pid.and_then(|pid| self.processes.get(&pid)) {
                unit.uptime_s = Some(process.uptime_s);
                unit.memory_mb = Some(process.memory_mb);
            }
            unit.is_frozen = unit.pid.is_some_and(|pid| self.frozen_pids.contains(&pid));
        }

        let arch = self.architecture()?;
        let swappiness = self.swappiness();

        let memory_kb = self.required_number("memory", parse_kib)?;
        let time = self.required_number("time", |text| text.parse::<u32>().ok())?;
        let small_number = |name: &str| self.values.get(name)?.parse::<u16>().ok();
        let (cpus, page_kb) = (small_number("cpus"), small_number("page"));
        let mut facts = HostFacts {
            hostname: self.text_value("hostname"),
            machine_id: self.text_value("machine"),
            arch,
            os: self.text_value("os"),
            release: self.text_value("release"),
            memory_mb: memory_kb / 1024,
            cpus: cpus.unwrap_or(1).max(1).into(),
            page_size: u64::from(page_kb.unwrap_or(4).max(1)) * 1024,
            time: time.into(),
            clock_offset: 0,
            user: self.text_value("user"),
            systemd: self.values.contains_key("systemd"),
            looks_up: self.values.contains_key("looks-up"),
            record: None,
            ledger: None,
            is_ledger_derived: false,
            neighbours: BTreeMap::new(),
            service_accounts: self.service_accounts,
            damaged_files: self.damaged_files,
            disks: self.disks,
            sizes: self.folder_sizes,
            users: self.users,
            files: self.files,
            dirs: self.dirs,
            empty: self.empty,
            links: self.links,
            store: self.store,
            used: self.used,
            addresses: self.addresses,
            mac_addresses: self.mac_addresses,
            damaged: BTreeMap::new(),
            markers: self.markers,
            units: self.units,
            listening: self.listening,
            resolves: self.resolves,
            swappiness,
        };
        sanitize_facts(&mut facts, request);
        read_state_files(&mut facts, &request.state)?;
        Ok(facts)
    }

    fn text_value(&self, name: &str) -> String {
        self.values.get(name).cloned().unwrap_or_default()
    }

    fn required_number<T>(
        &self,
        name: &str,
        parse: fn(&str) -> Option<T>,
    ) -> Result<T, FactsError> {
        self.values
            .get(name)
            .and_then(|value| parse(value))
            .ok_or_else(|| FactsError::Torn(format!("{name} is missing")))
    }

    /// Returns `vm.swappiness` if the host has swap: without any, the setting has no effect.
    fn swappiness(&self) -> Option<u32> {
        self.values.get("swap")?;
        self.values.get("swappiness")?.parse().ok()
    }

    /// Returns the architecture of the host's programs, which may have 32 bits on a 64-bit kernel.
    fn architecture(&self) -> Result<CpuArchitecture, FactsError> {
        let ArchitectureFields {
            machine,
            bits,
            debian,
        } = &self.kernel;
        let unsupported =
            |name: &str| FactsError::Arch(if is_word(name) { name } else { "unknown" }.to_owned());

        // Debian's Java does not run on ARMv6, although Raspberry Pi OS reports it as armhf.
        if machine.starts_with("armv6") {
            return Err(unsupported(machine));
        }

        if !debian.is_empty() {
            return CpuArchitecture::from_debian(debian).ok_or_else(|| unsupported(debian));
        }
        let userland = if machine == "aarch64" && bits == "32" {
            "armv7l"
        } else {
            machine
        };
        CpuArchitecture::from_uname(userland).ok_or_else(|| unsupported(machine))
    }
}

/// Parses a size in KiB, up to a pebibyte.
fn parse_kib(text: &str) -> Option<u64> {
    text.parse().ok().filter(|kib| *kib <= 1 << 40)
}

/// Returns the target of a link from `a -> b`, without the quotes that some tools add.
fn parse_link_target(path: &str, shown: &str) -> Option<String> {
    let (from, to) = shown.split_once(" -> ")?;
    if from == path {
        return Some(to.to_owned());
    }
    // The Rust coreutils print double quotes.
    let plain = to.strip_prefix(['\'', '"'])?.strip_suffix(['\'', '"'])?;
    Some(plain.to_owned())
}

/// `getent` prints several lines for each name. Only the first has three fields.
fn parse_first_address(line: &str) -> Option<String> {
    match line.split_whitespace().collect::<Vec<_>>()[..] {
        [address, "STREAM", _] => Some(address.to_owned()),
        _ => None,
    }
}

/// Parses a line of `df -Pk`.
fn parse_df_line(line: &str) -> Option<DiskSpace> {
    // The device's name may have blanks. After the sizes comes a percentage, or else `-`.
    let fields: Vec<&str> = line.split_whitespace().collect();
    let start = fields
        .windows(4)
        .position(|four| four[3].ends_with('%') || four[3] == "-")?;
    let mount_point = fields[start + 4..].join(" ");
    let is_disk = mount_point != "/" && !matches!(fields[0], "tmpfs" | "devtmpfs" | "udev");
    Some(DiskSpace {
        total_mb: parse_kib(fields[start])? / 1024,
        free_mb: parse_kib(fields[start + 2])? / 1024,
        mount_point: is_disk.then_some(mount_point),
    })
}

/// Parses the records and ledgers among a host's files into their fields, and notes those of this
/// cluster that are damaged. `state` is the folder of this cluster's state.
///
/// # Errors
/// [`FactsError::Newer`] or [`FactsError::Unreleased`] if the record has another format.
pub fn read_state_files(facts: &mut HostFacts, state: &str) -> Result<(), FactsError> {
    let path = format!("{state}/record.json");
    let parse_valid_record = |file: &FileFact| {
        let record = parse_record(&file.text)?;
        match invalid_record_field(&record, state) {
            Some(field) => Err(FactsError::Record(format!("`{field}` is invalid"))),
            None => Ok(record.into()),
        }
    };
    match facts.files.get(&path).map(parse_valid_record) {
        Some(Err(FactsError::Record(error))) => {
            debug!(path, error, "the record is damaged");
            facts.damaged_files.insert(path);
        }
        parsed => facts.record = parsed.transpose()?,
    }

    let path = format!("{state}/ledger");
    let is_torn = |file: &FileFact| is_garbled(&file.text) || !file.text.ends_with('\n');
    let is_torn = facts.files.get(&path).is_some_and(is_torn);
    (facts.ledger, facts.neighbours) = split_off_ledgers(&mut facts.files, state);
    let ledger = facts.ledger.as_mut();
    if ledger.is_some_and(|ledger| drop_invalid_entries(ledger, state)) || is_torn {
        facts.damaged_files.insert(path);
    }
    Ok(())
}

/// Removes all ledgers and other clusters' records from `files`. Returns this cluster's ledger, and
/// the other clusters by name.
///
/// `state` is the folder of this cluster's state. Other clusters' state folders are its siblings.
fn split_off_ledgers(
    files: &mut BTreeMap<String, FileFact>,
    state: &str,
) -> (Option<Ledger>, BTreeMap<String, NeighborCluster>) {
    /// The part of another cluster's record that is read, whatever version wrote it.
    #[derive(Default, serde::Deserialize)]
    #[serde(default)]
    struct ForeignRecord {
        owns: BTreeSet<String>,
        data: BTreeSet<String>,
        units: BTreeSet<String>,
        ports: BTreeSet<u16>,
        prefix: Option<String>,
    }

    let own = state.rsplit('/').next().unwrap_or_default();
    let cluster_file = |path: &str| {
        let (cluster, name) = split_state_file(state, path)?;
        (name == "ledger" || cluster != own).then(|| (cluster.to_owned(), name.to_owned()))
    };

    let mut ledger = None;
    let mut neighbours = BTreeMap::<String, NeighborCluster>::new();
    for (path, file) in files.extract_if(.., |path, _| cluster_file(path).is_some()) {
        let Some((cluster, name)) = cluster_file(&path) else {
            continue;
        };
        if cluster == own {
            ledger = Some(Ledger::parse(&file.text));
            continue;
        }

        let neighbour = neighbours.entry(cluster).or_default();
        if name == "ledger" {
            for line in file.text.lines() {
                neighbour.ledger.apply_line(line);
            }
            continue;
        }

        // An unreadable record still shows that another cluster is there.
        let record: ForeignRecord = serde_json::from_str(&file.text)
            .inspect_err(|error| debug!(path, %error, "could not read another cluster's record"))
            .unwrap_or_default();
        let files = record.owns.into_iter().map(|path| (path, PathClaim::File));
        let data = record.data.into_iter().map(|path| (path, PathClaim::Tree));
        for (path, claim) in files.chain(data) {
            neighbour.ledger.paths.entry(path).or_insert(claim);
        }
        neighbour.units = record.units;
        neighbour.ports = record.ports;
        neighbour.prefix = record.prefix;
    }

    for neighbour in neighbours.values_mut() {
        drop_invalid_entries(&mut neighbour.ledger, state);
        neighbour.units.retain(|unit| is_word(unit));
        neighbour.prefix.take_if(|prefix| !is_word(prefix));
    }
    (ledger, neighbours)
}

/// Parses a record that sdtd has just made. [`read_state_files`] also validates a host's.
///
/// # Errors
/// [`FactsError::Newer`] or [`FactsError::Unreleased`] if the record has another format,
/// [`FactsError::Record`] if it is not valid.
pub fn parse_record(text: &str) -> Result<HostRecord, FactsError> {
    /// The format is read first: the rest of a newer record may not parse.
    #[derive(serde::Deserialize)]
    struct Format {
        format: u32,
    }

    let record_error = |error: serde_json::Error| FactsError::Record(error.to_string());
    let format: Format = serde_json::from_str(text).map_err(record_error)?;
    if format.format > RECORD_FORMAT {
        return Err(FactsError::Newer(format.format));
    }

    // Version 1.0.0 also wrote the numbers 1 and 2 on this format, so the number can't show an
    // older one. Missing footprints do.
    let record: HostRecord = serde_json::from_str(text).map_err(record_error)?;
    if record.services.is_empty() && !record.versions.is_empty() {
        return Err(FactsError::Unreleased);
    }
    Ok(record)
}

/// The script's lines don't show whether the last one ended with a newline; the file's `size` does.
fn join_file_lines(lines: &[&str], size: usize) -> String {
    let mut text = lines.join("\n");
    if text.len() > MAX_FILE_BYTES {
        return GARBLED_TEXT.to_owned();
    }
    if !lines.is_empty() && size > text.len() {
        text.push('\n');
    }
    text
}

/// Parses a line of `ss`. `local` is like `127.0.0.1:22`, `who` like `users:(("sshd",pid=1,fd=3))`.
fn parse_ss_listener(local: &str, who: &str) -> Option<ListeningPort> {
    let (address, port) = local.rsplit_once(':')?;

    let process = who.split('"').nth(1).map(str::to_owned);
    let pid = who.split_once("pid=").and_then(|(_, rest)| {
        let digits = rest.split(|c: char| !c.is_ascii_digit()).next()?;
        digits.parse().ok()
    });

    // An address may be in brackets, and may name its interface after a `%`.
    let address = address
        .trim_matches(['[', ']'])
        .split('%')
        .next()?
        .to_owned();

    Some(ListeningPort {
        address,
        port: port.parse().ok()?,
        pid,
        process,
    })
}

/// Parses an address of `/proc/net/tcp`, such as `0100007F:0016`. An IPv6 address becomes `*`.
fn parse_proc_listener(local: &str) -> Option<ListeningPort> {
    let (address, port) = local.split_once(':')?;
    let address = match u32::from_str_radix(address, 16) {
        Ok(v4) if address.len() == 8 => std::net::Ipv4Addr::from(v4.swap_bytes()).to_string(),
        _ => "*".to_owned(),
    };
    Some(ListeningPort {
        address,
        port: u16::from_str_radix(port, 16).ok()?,
        pid: None,
        process: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn swappiness_only_counts_on_a_host_with_swap() {
        let mut reader = FactsReader::default();
        reader.values.insert("swappiness".into(), "60".into());
        assert_eq!(reader.swappiness(), None);

        reader.values.insert("swap".into(), "yes".into());
        assert_eq!(reader.swappiness(), Some(60));
    }

    #[test]
    fn architecture_follows_the_userland_and_not_the_kernel() {
        for (machine, bits, debian, wanted) in [
            ("x86_64", "64", "amd64", Some(CpuArchitecture::X86_64)),
            ("aarch64", "64", "arm64", Some(CpuArchitecture::Aarch64)),
            // A 32-bit Raspberry Pi OS on the 64-bit kernel that it boots by itself.
            ("aarch64", "32", "armhf", Some(CpuArchitecture::Armhf)),
            ("aarch64", "32", "", Some(CpuArchitecture::Armhf)),
            ("armv7l", "32", "armhf", Some(CpuArchitecture::Armhf)),
            ("armv6l", "32", "armhf", None),
            ("riscv64", "64", "riscv64", None),
            ("mips", "32", "", None),
        ] {
            let kernel = ArchitectureFields {
                machine: machine.to_owned(),
                bits: bits.to_owned(),
                debian: debian.to_owned(),
            };
            let reader = FactsReader {
                kernel,
                ..FactsReader::default()
            };
            assert_eq!(
                reader.architecture().ok(),
                wanted,
                "{machine} {bits} {debian}"
            );
        }
    }
}
