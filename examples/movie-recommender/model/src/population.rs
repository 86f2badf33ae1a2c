//! The viewers of the generated data set, and their ratings.
//!
//! The ratings have a structure that a model can learn: films have a quality and tones; viewers have tastes in genres
//! and tones, and are more or less generous; some films are seen by many and most by few. The rest is noise.

use crate::catalogue::{Catalogue, Film, Genre};
use crate::random::Rng;
use crate::rating::{Ratings, Stars};

const SEED: u64 = 1994;
/// The number of hidden properties in which films differ, besides their genres.
const TONES: usize = 3;
/// The minimum number of films that a viewer rates, and how many more it is on average.
const RATED: (usize, f32) = (20, 86.0);

#[derive(Debug)]
struct Traits {
    quality: f32,
    tones: [f32; TONES],
    /// The cumulative audience of this film and all films before it.
    audience: f32,
}

/// Generates the ratings of any number of viewers.
#[derive(Debug)]
pub struct Population {
    films: Vec<Traits>,
}

impl Default for Population {
    fn default() -> Self {
        let draw = Rng::new(SEED);
        let mut ranks: Vec<usize> = (0..Catalogue::get().films().len()).collect();
        draw.shuffle(&mut ranks);
        let mut audience = 0.0;
        let nature = |rank: usize| {
            audience += 1.0 / (rank as f32 + 30.0);
            let tones = std::array::from_fn(|_| draw.normal());
            Traits { quality: 0.4 * draw.normal(), tones, audience }
        };
        Self { films: ranks.into_iter().map(nature).collect() }
    }
}

impl Population {
    /// The ratings of a viewer, given by a number.
    #[must_use]
    pub fn ratings(&self, viewer: u32) -> Ratings {
        let draw = Rng::new(SEED ^ (u64::from(viewer) + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let tastes: [f32; Genre::COUNT] = std::array::from_fn(|_| draw.normal());
        let tones: [f32; TONES] = std::array::from_fn(|_| draw.normal());
        let generosity = 0.35 * draw.normal();
        let mut ratings = Ratings::default();
        for _ in 0..rated(&draw) {
            let at = self.seen(draw.unit());
            let (film, nature) = (&Catalogue::get().films()[at], &self.films[at]);
            let tone: f32 = tones.iter().zip(&nature.tones).map(|(a, b)| a * b).sum();
            let liked = 0.75 * taste(&tastes, film) + 0.25 * tone;
            let stars = 3.5 + nature.quality + generosity + liked + 0.5 * draw.normal();
            ratings.0.entry(film.id).or_insert(Stars::nearest(stars));
        }
        ratings
    }

    /// The film at a place between 0 and 1 in the whole audience.
    fn seen(&self, place: f32) -> usize {
        let all = self.films.last().map_or(0.0, |last| last.audience);
        let at = self.films.partition_point(|film| film.audience <= place * all);
        at.min(self.films.len() - 1)
    }
}

/// How many films a viewer has seen: a few in most cases, hundreds in some.
fn rated(draw: &Rng) -> usize {
    let more = -(1.0 - draw.unit()).ln() * RATED.1;
    RATED.0 + (0..500).take_while(|count| (*count as f32) < more).count()
}

fn taste(tastes: &[f32; Genre::COUNT], film: &Film) -> f32 {
    let sum: f32 = film.genres.iter().map(|genre| tastes[genre.index()]).sum();
    sum / (film.genres.len() as f32).sqrt()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_data_set_has_the_size_and_the_shape_of_a_real_one() {
        let population = Population::default();
        let all: Vec<Ratings> = (0..943).map(|viewer| population.ratings(viewer)).collect();
        assert_eq!(all[7], Population::default().ratings(7), "the same everywhere");
        let stars: Vec<f32> =
            all.iter().flat_map(|ratings| ratings.0.values().map(|stars| stars.stars())).collect();
        assert!((70_000..130_000).contains(&stars.len()), "{} ratings", stars.len());
        let count = stars.len() as f32;
        let mean = stars.iter().sum::<f32>() / count;
        let spread = (stars.iter().map(|it| (it - mean).powi(2)).sum::<f32>() / count).sqrt();
        assert!((3.2..3.8).contains(&mean), "mean {mean}");
        assert!((0.9..1.3).contains(&spread), "spread {spread}");
    }
}
