//! The files of the page, which are compiled into the program.

/// A file.
#[derive(Debug)]
pub(super) struct File {
    /// The path relative to the page; empty for the page itself.
    pub(super) name: &'static str,
    /// Its media type.
    pub(super) kind: &'static str,
    pub(super) content: &'static [u8],
}

impl File {
    /// Changes with the content.
    pub(super) fn tag(&self) -> String {
        let hash = quorate_types::fnv::hash64(self.content);
        format!("\"{hash:016x}\"")
    }
}

macro_rules! files {
    ($($kind:literal: [$($name:literal),* $(,)?])*) => {
        &[
            File {
                name: "",
                kind: "text/html; charset=utf-8",
                content: include_bytes!("static/index.html"),
            },
            $($(File {
                name: $name,
                kind: $kind,
                content: include_bytes!(concat!("static/", $name)),
            },)*)*
        ]
    };
}

pub(super) const FILES: &[File] = files! {
    "text/css; charset=utf-8": ["style.css"]
    "image/svg+xml": ["icon.svg"]
    "text/javascript; charset=utf-8": [
        "api.js",
        "attention.js",
        "chart.js",
        "cluster.js",
        "collection.js",
        "course.js",
        "details.js",
        "dom.js",
        "figures.js",
        "kinds.js",
        "lists.js",
        "log.js",
        "main.js",
        "pages.js",
        "parts.js",
        "place.js",
        "references.js",
        "room.js",
        "roster.js",
        "screen.js",
        "sign-in.js",
        "start.js",
        "table.js",
        "terminal.js",
        "theme.js",
        "token.js",
        "why/cluster.js",
        "why/match.js",
        "why/pod.js",
        "why/store.js",
        "why/tables.js",
        "why/workload.js",
        "words.js",
        "yaml.js",
    ]
};
