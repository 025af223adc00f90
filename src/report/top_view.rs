//! What `sdtd top` shows, and how keys change that. It does no I/O.

use std::ops::ControlFlow;

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};
use owo_colors::Style;

use sdtd_monitor::{ClusterSnapshot, Finding, ProcessState, Severity};

use super::cluster_tables::{self, TextTable};
use super::style::{StatusMark, faint, pad_right, paint, remove_control_characters, strong};

/// The keys and what they do.
const KEY_BINDINGS: [[&str; 2]; 9] = [
    ["1 2 3 4, Tab", "show hosts, instances, topics or groups"],
    [":NAME", "the same by name, such as :topics or :g"],
    ["j k, ↓ ↑", "select the next or the previous row"],
    [
        "g G, PgUp PgDn",
        "go to the first or last row, or move by ten rows",
    ],
    ["Enter", "show the details of the selected row"],
    ["/TEXT", "show only rows that contain the text"],
    ["Esc", "clear the filter, or go back"],
    ["?", "show this help"],
    ["q, :q, Ctrl-C", "quit; no key changes the cluster"],
];
/// The maximum number of lines with findings.
const MAX_FINDING_LINES: usize = 3;

/// One of the four lists of `sdtd top`: hosts, instances, topics or groups.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum TopTab {
    #[default]
    Hosts,
    Instances,
    Topics,
    Groups,
}

impl TopTab {
    const ALL: [Self; 4] = [Self::Hosts, Self::Instances, Self::Topics, Self::Groups];

    fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    /// Builds the table of hosts, instances, topics or groups that this tab lists; the first cell
    /// of a row is its name.
    fn build_list_table(self, snapshot: &ClusterSnapshot) -> TextTable {
        match self {
            Self::Hosts => cluster_tables::build_hosts_table(&snapshot.hosts),
            Self::Instances => cluster_tables::build_instances_table(snapshot.instances.iter()),
            Self::Topics => cluster_tables::build_topics_table(snapshot),
            Self::Groups if snapshot.groups.is_empty() && !snapshot.has_all_groups() => TextTable {
                if_empty: "No groups are known.",
                ..TextTable::default()
            },
            Self::Groups => cluster_tables::build_groups_table_with_rates(&snapshot.groups),
        }
    }

    /// Returns the details of the row with this name: instances, metrics or partitions; `None` if
    /// it is gone.
    fn build_details_table(self, snapshot: &ClusterSnapshot, name: &str) -> Option<TextTable> {
        let mut instances = snapshot.instances.iter();
        match self {
            Self::Hosts => Some(cluster_tables::build_instances_table(
                instances.filter(|instance| instance.id.host.as_str() == name),
            )),
            Self::Instances => instances
                .find(|instance| instance.id.to_string() == name)
                .map(cluster_tables::build_metrics_table),
            Self::Topics => snapshot
                .topics
                .iter()
                .find(|topic| topic.name == name)
                .map(cluster_tables::build_partitions_table),
            Self::Groups => snapshot
                .groups
                .iter()
                .find(|group| group.name == name)
                .map(cluster_tables::build_group_partitions_table),
        }
    }
}

/// What a page of `sdtd top` shows.
#[derive(Debug, Default, PartialEq, Eq)]
enum PageContent {
    #[default]
    List,
    Details(String),
    Help,
}

/// A page of `sdtd top` with its filter and its selected row.
#[derive(Debug, Default)]
struct TopPage {
    content: PageContent,
    filter: String,
    selected: usize,
    /// The widest cell so far in each column, so that columns do not jump with every refresh.
    column_widths: Vec<usize>,
}

/// Whether keys are shortcuts, or are typed into the filter or into a command after `:`.
#[derive(Debug, Default)]
enum KeyMode {
    #[default]
    Shortcuts,
    Filter,
    Command(String),
}

/// The tab and page that `sdtd top` shows, the pages that Esc goes back to, and what the user is
/// typing.
#[derive(Debug, Default)]
pub(super) struct TopView {
    tab: TopTab,
    page: TopPage,
    earlier_pages: Vec<TopPage>,
    mode: KeyMode,
}

impl TopView {
    /// Handles a key as a shortcut, or as input for the filter or a `:` command; returns `Break` if
    /// the user quits.
    pub fn handle_key(&mut self, key: KeyEvent, snapshot: &ClusterSnapshot) -> ControlFlow<()> {
        if key.modifiers.contains(KeyModifiers::CONTROL) {
            return if key.code == KeyCode::Char('c') {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            };
        }

        match (&mut self.mode, key.code) {
            (KeyMode::Shortcuts, KeyCode::Char('q')) => return ControlFlow::Break(()),
            (KeyMode::Shortcuts, code) => self.handle_shortcut(code, snapshot),
            (KeyMode::Filter, KeyCode::Char(character)) => self.page.filter.push(character),
            (KeyMode::Filter, KeyCode::Backspace) => _ = self.page.filter.pop(),
            (KeyMode::Filter, KeyCode::Esc) => {
                self.mode = KeyMode::Shortcuts;
                self.page.filter.clear();
            }
            (KeyMode::Command(text), KeyCode::Char(character)) => text.push(character),
            (KeyMode::Command(text), KeyCode::Backspace) => _ = text.pop(),
            (KeyMode::Command(text), KeyCode::Enter) if text.starts_with('q') => {
                return ControlFlow::Break(());
            }
            (KeyMode::Command(text), KeyCode::Enter) if !text.is_empty() => match TopTab::ALL
                .iter()
                .position(|tab| tab.name().starts_with(text.as_str()))
            {
                Some(index) => self.open_tab(index),
                None => {
                    self.mode = KeyMode::Shortcuts;
                    self.open_page(PageContent::Help);
                }
            },
            _ => self.mode = KeyMode::Shortcuts,
        }
        ControlFlow::Continue(())
    }

    fn handle_shortcut(&mut self, code: KeyCode, snapshot: &ClusterSnapshot) {
        let selected = self.page.selected;
        match code {
            KeyCode::Char(digit @ '1'..='4') => self.open_tab(digit as usize - '1' as usize),
            KeyCode::Tab => self.open_tab((self.tab as usize + 1) % TopTab::ALL.len()),
            KeyCode::Char('j') | KeyCode::Down => self.page.selected = selected.saturating_add(1),
            KeyCode::Char('k') | KeyCode::Up => self.page.selected = selected.saturating_sub(1),
            KeyCode::PageDown => self.page.selected = selected.saturating_add(10),
            KeyCode::PageUp => self.page.selected = selected.saturating_sub(10),
            KeyCode::Char('g') | KeyCode::Home => self.page.selected = 0,
            KeyCode::Char('G') | KeyCode::End => self.page.selected = usize::MAX,
            KeyCode::Char('/') => self.mode = KeyMode::Filter,
            KeyCode::Char(':') => self.mode = KeyMode::Command(String::new()),
            KeyCode::Char('?') if self.page.content != PageContent::Help => {
                self.open_page(PageContent::Help)
            }
            KeyCode::Enter if self.page.content == PageContent::List => {
                if let Some(row) = self.build_filtered_table(snapshot).rows.get(selected) {
                    self.open_page(PageContent::Details(row[0].clone()));
                }
            }
            KeyCode::Esc if !self.page.filter.is_empty() => self.page.filter.clear(),
            KeyCode::Esc | KeyCode::Char('?') => {
                self.page = self.earlier_pages.pop().unwrap_or_default()
            }
            _ => {}
        }
    }

    fn open_tab(&mut self, index: usize) {
        *self = Self {
            tab: TopTab::ALL[index],
            ..Self::default()
        };
    }

    /// Shows a new page, and keeps the present one for Esc.
    fn open_page(&mut self, content: PageContent) {
        self.earlier_pages.push(std::mem::replace(
            &mut self.page,
            TopPage {
                content,
                ..TopPage::default()
            },
        ));
    }

    fn build_filtered_table(&self, snapshot: &ClusterSnapshot) -> TextTable {
        let mut table = match &self.page.content {
            PageContent::List => self.tab.build_list_table(snapshot),
            PageContent::Details(name) => {
                self.tab
                    .build_details_table(snapshot, name)
                    .unwrap_or(TextTable {
                        if_empty: "It is no longer listed. Esc goes back.",
                        ..TextTable::default()
                    })
            }
            PageContent::Help => TextTable {
                headers: vec!["Key", "Action"],
                rows: KEY_BINDINGS.map(|row| row.map(str::to_owned).into()).into(),
                if_empty: "",
            },
        };

        if !self.page.filter.is_empty() {
            let filter = self.page.filter.to_lowercase();
            table
                .rows
                .retain(|row| row.iter().any(|cell| cell.to_lowercase().contains(&filter)));
            table.if_empty = "No row matches the filter. Esc clears it.";
        }
        table
    }

    /// Returns the screen's `height` lines, not yet cut to its width. It also moves a selection
    /// that is beyond the last row back to that row.
    pub fn render_screen(
        &mut self,
        cluster: &str,
        snapshot: &ClusterSnapshot,
        findings: &[Finding],
        height: usize,
    ) -> Vec<String> {
        let mut lines = format_health_lines(cluster, snapshot, findings, MAX_FINDING_LINES);
        lines.extend([String::new(), self.format_tab_line(), String::new()]);

        let mut table = self.build_filtered_table(snapshot);
        let row_count = table.rows.len();
        self.page.selected = self.page.selected.min(row_count.saturating_sub(1));

        // The table's header and the footer take a line each. The rows are shown page by page.
        let room = height.saturating_sub(lines.len() + 2).max(1);
        let first = self.page.selected / room * room;
        table.rows = table.rows.into_iter().skip(first).take(room).collect();

        if row_count == 0 {
            lines.push(format!("  {}", table.if_empty));
        } else {
            lines.extend(self.page.format_table_lines(table, first));
        }

        lines.resize(height.saturating_sub(1), String::new());
        lines.push(match &self.mode {
            KeyMode::Filter => format!("/{}█", self.page.filter),
            KeyMode::Command(text) => format!(
                ":{text}█  {}",
                faint("hosts, instances, topics, groups or quit")
            ),
            KeyMode::Shortcuts => faint(&format!(
                "{}/{row_count}   Enter details   Esc back   / filter   : jump   ? help   q quit",
                row_count.min(self.page.selected + 1)
            )),
        });
        lines
    }

    fn format_tab_line(&self) -> String {
        let mut line = String::new();
        for (number, tab) in (1..).zip(TopTab::ALL) {
            line += &if tab == self.tab {
                highlight(&format!("[{number}:{}] ", tab.name()))
            } else {
                format!(" {number}:{}  ", tab.name())
            };
        }
        if let PageContent::Details(name) = &self.page.content {
            line += &strong(&format!(" › {}", remove_control_characters(name)));
        }
        if !self.page.filter.is_empty() {
            line += &format!("  /{}", self.page.filter);
        }
        line
    }
}

impl TopPage {
    /// Formats a table whose rows begin at index `first`, marks the selected row, and widens the
    /// page's columns.
    fn format_table_lines(&mut self, mut table: TextTable, first: usize) -> Vec<String> {
        table
            .rows
            .insert(0, table.headers.iter().map(ToString::to_string).collect());
        self.column_widths.resize(table.headers.len(), 0);
        for row in &mut table.rows {
            for (cell, width) in row.iter_mut().zip(&mut self.column_widths) {
                *cell = remove_control_characters(cell);
                *width = cell.chars().count().max(*width);
            }
        }

        let mut lines = Vec::new();
        for (index, row) in table.rows.iter().enumerate() {
            let text: String = row
                .iter()
                .zip(&self.column_widths)
                .map(|(cell, width)| pad_right(cell, width + 2))
                .collect();
            let text = text.trim_end();
            lines.push(match index {
                0 => strong(&format!("  {text}")),
                _ if first + index - 1 == self.selected => highlight(&format!("› {text}")),
                _ => format!("  {text}"),
            });
        }
        lines
    }
}

fn highlight(text: &str) -> String {
    paint(text, Style::new().cyan().bold())
}

fn mark_of(severity: Severity) -> StatusMark {
    match severity {
        Severity::Fault => StatusMark::Failed,
        Severity::Warning | Severity::Notice => StatusMark::Warning,
        Severity::Unknown => StatusMark::Waiting,
    }
}

/// Returns a line that counts hosts, instances and partitions, with the mark of the worst finding,
/// and a line for each of up to `max_findings` findings.
fn format_health_lines(
    cluster: &str,
    snapshot: &ClusterSnapshot,
    findings: &[Finding],
    max_findings: usize,
) -> Vec<String> {
    let partitions = snapshot.topics.iter().flat_map(|topic| &topic.partitions);
    let processes = snapshot
        .instances
        .iter()
        .filter_map(|instance| instance.process);
    let responding = snapshot
        .hosts
        .iter()
        .filter(|host| host.usage.is_some())
        .count();

    if responding == 0 && snapshot.missing.is_empty() {
        return vec![format!(
            "{} {}: measuring",
            StatusMark::Waiting.colored(),
            strong(cluster)
        )];
    }

    let counts = [
        (responding, snapshot.hosts.len(), "hosts up"),
        (
            processes
                .filter(|process| process.state == ProcessState::Running)
                .count(),
            snapshot.instances.len(),
            "instances running",
        ),
        (
            partitions
                .clone()
                .filter(|partition| partition.is_healthy)
                .count(),
            partitions.count(),
            "partitions in sync",
        ),
    ];

    let worst = findings
        .first()
        .filter(|worst| worst.severity != Severity::Notice);
    let mark = worst.map_or(StatusMark::Done, |worst| mark_of(worst.severity));
    let parts: Vec<String> = counts
        .iter()
        .filter(|(_, all, _)| *all > 0)
        .map(|(good, all, noun)| format!("{good}/{all} {noun}"))
        .collect();
    let mut lines = vec![format!(
        "{} {}: {}",
        mark.colored(),
        strong(cluster),
        parts.join(", ")
    )];

    for finding in findings.iter().take(max_findings) {
        let text = match finding.cause.as_str() {
            "" => finding.sentence(),
            cause => format!("{}: {cause}", finding.sentence()),
        };
        let mark = mark_of(finding.severity).colored();
        lines.push(format!("{mark} {}", remove_control_characters(&text)));
    }
    if findings.len() > max_findings {
        let more = findings.len() - max_findings;
        lines.push(format!("  and {more} more; `sdtd status` lists all"));
    }
    lines
}

/// Formats the cluster's health and the lists of all four tabs below each other, for
/// `sdtd top --once`.
#[must_use]
pub fn format_all_views(cluster: &str, snapshot: &ClusterSnapshot, findings: &[Finding]) -> String {
    let tables = TopTab::ALL.map(|tab| tab.build_list_table(snapshot).to_text());
    format!(
        "{}\n\n{}",
        format_health_lines(cluster, snapshot, findings, usize::MAX).join("\n"),
        tables.join("\n\n")
    )
}

#[cfg(test)]
mod tests {
    use sdtd_monitor::TopicSnapshot;

    use super::*;

    /// Returns the screen after these keys, for a cluster with 100 topics; `None` if they quit.
    fn screen_after(keys: &str, height: usize) -> Option<String> {
        let topics = (0..100).map(|number| TopicSnapshot {
            name: format!("t{number}\u{7}"),
            is_internal: false,
            messages: None,
            messages_per_s: None,
            disk_bytes: None,
            min_in_sync: None,
            partitions: Vec::new(),
        });
        let snapshot = ClusterSnapshot {
            topics: topics.collect(),
            ..ClusterSnapshot::default()
        };
        let (mut view, mut lines) = (TopView::default(), Vec::new());
        for key in keys.chars() {
            let code = match key {
                '\n' => KeyCode::Enter,
                '\u{1b}' => KeyCode::Esc,
                other => KeyCode::Char(other),
            };
            view.handle_key(code.into(), &snapshot).continue_value()?;
            lines = view.render_screen("lab", &snapshot, &[], height);
            assert_eq!(lines.len(), height);
        }
        Some(lines.join("\n"))
    }

    #[test]
    fn keys_select_filter_open_and_go_back() {
        for (keys, expected) in [
            ("3jj", "› t2 "),
            (":top\nGk", "› t98 "),
            ("3/T7\nj", "2/11"),
            ("3j\n", "No partitions"),
            ("3j\n\u{1b}", "› t1 "),
            ("3/q", "No row matches"),
            ("?", "Action"),
        ] {
            let screen = screen_after(keys, 24).unwrap();
            assert!(
                screen.contains(expected) && !screen.contains('\u{7}'),
                "{keys:?}\n{screen}"
            );
            assert!(screen_after(keys, 1).is_some());
        }
        assert_eq!(
            [screen_after("q", 24), screen_after(":q\n", 24)],
            [None, None]
        );
    }
}
