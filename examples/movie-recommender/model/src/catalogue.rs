//! The films: generated, as many as in MovieLens 100K, and the same in every service.

use crate::random::Rng;
use serde::{Deserialize, Serialize, Serializer};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::sync::LazyLock;

/// How many films there are.
const FILMS: u32 = 1682;
const SEED: u64 = 1895;

const GENRES: [&str; 10] = [
    "Adventure",
    "Animation",
    "Comedy",
    "Crime",
    "Documentary",
    "Drama",
    "Horror",
    "Musical",
    "Romance",
    "Science fiction",
];
const ADJECTIVES: [&str; 16] = [
    "Silent",
    "Last",
    "Crimson",
    "Hidden",
    "Broken",
    "Golden",
    "Distant",
    "Restless",
    "Paper",
    "Winter",
    "Electric",
    "Forgotten",
    "Quiet",
    "Burning",
    "Second",
    "Hollow",
];
const THINGS: [&str; 18] = [
    "Harbour",
    "Orchard",
    "Signal",
    "Letter",
    "Garden",
    "Engine",
    "River",
    "Passenger",
    "Mirror",
    "Lighthouse",
    "Promise",
    "Kingdom",
    "Detective",
    "Violin",
    "Comet",
    "Tower",
    "Ledger",
    "Tide",
];
const PLACES: [&str; 11] = [
    "Lisbon",
    "Tromsø",
    "Osaka",
    "Marseille",
    "Valparaíso",
    "Tbilisi",
    "Łódź",
    "Accra",
    "Montréal",
    "Galway",
    "Hà Nội",
];
const PEOPLE: [&str; 10] =
    ["Ada", "Emil", "Noor", "Zoë", "Kofi", "Mei", "Ivan", "Lucía", "Sam", "Ingrid"];

/// The ID of a film, counted from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct FilmId(u32);

/// One of the genres.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Genre(usize);

/// A film.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Film {
    /// Its ID.
    pub id: FilmId,
    /// Its title: any text, including markup characters.
    pub title: String,
    /// The year of its release.
    pub year: u32,
    /// One to three genres.
    pub genres: Vec<Genre>,
}

/// All films, in the order of their IDs.
#[derive(Debug)]
pub struct Catalogue {
    films: Vec<Film>,
}

impl FromStr for FilmId {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse().map(Self)
    }
}

impl fmt::Display for FilmId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FilmId {
    pub(crate) fn number(self) -> u32 {
        self.0
    }
}

impl Genre {
    /// How many genres there are.
    pub(crate) const COUNT: usize = GENRES.len();

    pub(crate) fn index(self) -> usize {
        self.0
    }

    /// Its name.
    #[must_use]
    pub fn name(self) -> &'static str {
        GENRES[self.0]
    }
}

impl Serialize for Genre {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl Catalogue {
    /// The catalogue, which is generated on first use.
    #[must_use]
    pub fn get() -> &'static Self {
        static ALL: LazyLock<Catalogue> = LazyLock::new(Catalogue::generate);
        &ALL
    }

    fn generate() -> Self {
        let draw = Rng::new(SEED);
        let mut titles = BTreeSet::new();
        let film = |id| {
            let title = original(title(&draw), &mut titles);
            let year = 1920 + u32::try_from(draw.below(105)).unwrap_or(0);
            let count = 1 + draw.below(3);
            let genres: BTreeSet<Genre> =
                (0..count).map(|_| Genre(draw.below(Genre::COUNT))).collect();
            Film { id: FilmId(id), title, year, genres: genres.into_iter().collect() }
        };
        Self { films: (1..=FILMS).map(film).collect() }
    }

    /// All films.
    #[must_use]
    pub fn films(&self) -> &[Film] {
        &self.films
    }

    /// The index of a film in [`Self::films`]; `None` if there is no such film.
    #[must_use]
    pub fn position(&self, id: FilmId) -> Option<usize> {
        let position = usize::try_from(id.0).ok()?.checked_sub(1)?;
        (position < self.films.len()).then_some(position)
    }
}

fn title(draw: &Rng) -> String {
    let (adjective, thing) = (draw.pick(&ADJECTIVES), draw.pick(&THINGS));
    let (place, first) = (draw.pick(&PLACES), draw.below(PEOPLE.len()));
    // Another person.
    let second = (first + 1 + draw.below(PEOPLE.len() - 1)) % PEOPLE.len();
    let (person, other) = (PEOPLE[first], PEOPLE[second]);
    match draw.below(12) {
        0..4 => format!("The {adjective} {thing}"),
        4..6 => format!("{thing} of {place}"),
        6..8 => format!("{person}'s {thing}"),
        8..10 => format!("{adjective} {place}"),
        10 => format!("{person} & {other}"),
        _ => format!("I <3 {place}"),
    }
}

/// The title, or that of a sequel if it is taken.
fn original(title: String, taken: &mut BTreeSet<String>) -> String {
    let sequels = (2..).map(|part| format!("{title} {part}"));
    let free = std::iter::once(title.clone()).chain(sequels).find(|one| !taken.contains(one));
    let free = free.unwrap_or(title);
    taken.insert(free.clone());
    free
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_film_has_a_title_of_its_own_and_is_found_by_its_number() {
        let all = Catalogue::get();
        let titles: BTreeSet<&str> = all.films().iter().map(|film| film.title.as_str()).collect();
        assert_eq!(titles.len(), 1682);
        for film in all.films() {
            assert_eq!(all.position(film.id).map(|at| &all.films()[at]), Some(film));
            assert!((1..=3).contains(&film.genres.len()), "{film:?}");
        }
        for unknown in ["0", "1683", "4294967295"] {
            assert_eq!(all.position(unknown.parse().unwrap()), None);
        }
        assert!("-1".parse::<FilmId>().is_err());
    }
}
