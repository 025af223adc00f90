//! The document of `sdtd report`: what a student hands in.
//!
//! `contents` turns what is known of a cluster into blocks, in one language. `html` and `markdown`
//! write the blocks as one self-contained file.

mod contents;
mod html;
mod markdown;
mod settings;

use clap::ValueEnum;

use sdtd_plan::Diagram;

pub use contents::{ReportSources, build_document};
pub use html::to_html;
pub use markdown::to_markdown;

/// The language of a document.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub enum Language {
    /// English.
    #[default]
    En,
    /// French.
    Fr,
}

impl Language {
    fn pick<T>(self, english: T, french: T) -> T {
        match self {
            Self::En => english,
            Self::Fr => french,
        }
    }

    /// Formats a number with this many decimals.
    fn decimal(self, number: f64, decimals: usize) -> String {
        format!("{number:.decimals$}").replace('.', self.pick(".", ","))
    }
}

/// A document whose texts are plain: each format escapes them.
#[derive(Debug)]
pub struct Document {
    language: Language,
    title: String,
    blocks: Vec<Block>,
}

#[derive(Debug)]
enum Block {
    Section(String),
    Subsection(String),
    Paragraph(String),
    Table {
        headers: Vec<&'static str>,
        rows: Vec<Vec<String>>,
    },
    Diagram(Diagram),
    Chart(Chart),
    /// Events, each with the seconds at which it happened.
    Timeline(Vec<(f64, &'static str)>),
}

/// A chart of one value over time.
#[derive(Debug)]
struct Chart {
    /// What the values are, with their unit.
    title: &'static str,
    /// The time span that the values cover.
    seconds: usize,
    values: Vec<f64>,
}

impl Chart {
    /// Returns the top of the vertical axis: 1, 2, 4, 6 or 8 times a power of ten, so that its half
    /// is a round number too.
    fn axis_top(&self) -> f64 {
        let highest = self.values.iter().copied().fold(0.01, f64::max) * 1.05;
        let power = 10_f64.powf(highest.log10().floor());
        let mut tops = [1.0, 2.0, 4.0, 6.0, 8.0].into_iter().map(|n| n * power);
        tops.find(|top| *top >= highest).unwrap_or(10.0 * power)
    }
}
