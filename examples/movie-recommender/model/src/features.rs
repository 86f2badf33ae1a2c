//! Statistics of the films, which a scheduled job computes from all ratings. They serve viewers without ratings, and
//! suggest which films to rate first.

use crate::{Catalogue, Film, Pick, Ratings};
use serde::{Deserialize, Serialize};

/// The mean of all films counts like this many additional ratings of each film.
const PRIOR_WEIGHT: f32 = 25.0;

/// The statistics of one film.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Figures {
    ratings: u32,
    stars: f32,
}

/// The statistics of all films.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Features {
    /// In the order of the catalogue.
    films: Vec<Figures>,
    mean: f32,
}

impl Features {
    /// Aggregates the ratings of all viewers.
    #[must_use]
    pub fn of(viewers: &[Ratings]) -> Self {
        let mut films = vec![Figures::default(); Catalogue::get().films().len()];
        let (mut ratings, mut sum) = (0, 0.0);
        for (film, stars) in viewers.iter().flat_map(|viewer| &viewer.0) {
            let Some(at) = Catalogue::get().position(*film) else { continue };
            films[at].ratings += 1;
            films[at].stars += stars.stars();
            ratings += 1;
            sum += stars.stars();
        }
        Self { films, mean: if ratings == 0 { 0.0 } else { sum / ratings as f32 } }
    }

    /// The films with the most ratings.
    #[must_use]
    pub fn most_seen(&self, count: usize) -> Vec<&'static Film> {
        self.first(count, |figures| figures.ratings as f32).map(|(film, _)| film).collect()
    }

    /// The films with the best ratings. A film with few ratings is drawn towards the mean.
    #[must_use]
    pub fn best_rated(&self, count: usize) -> Vec<Pick> {
        let stars = |it: &Figures| {
            (it.stars + PRIOR_WEIGHT * self.mean) / (it.ratings as f32 + PRIOR_WEIGHT)
        };
        self.first(count, stars).map(|(film, expected)| Pick { film, expected }).collect()
    }

    fn first(
        &self,
        count: usize,
        by: impl Fn(&Figures) -> f32,
    ) -> impl Iterator<Item = (&'static Film, f32)> {
        let films = Catalogue::get().films().iter().zip(&self.films);
        let mut films: Vec<_> = films.map(|(film, figures)| (film, by(figures))).collect();
        films.sort_by(|a, b| b.1.total_cmp(&a.1));
        films.into_iter().take(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Stars;

    #[test]
    fn a_single_high_rating_does_not_rank_first() {
        let rated = |film: &str, stars| {
            Ratings([(film.parse().unwrap(), Stars::try_from(stars).unwrap())].into())
        };
        let mut viewers = vec![rated("3", 4.5); 40];
        viewers.extend(vec![rated("5", 2.0); 50]);
        viewers.push(rated("9", 5.0));
        viewers.push(rated("99999", 5.0));
        let features = Features::of(&viewers);
        let seen: Vec<_> = features.most_seen(3).iter().map(|film| film.id.to_string()).collect();
        assert_eq!(seen, ["5", "3", "9"]);
        let best = features.best_rated(2);
        assert_eq!(
            best.iter().map(|pick| pick.film.id.to_string()).collect::<Vec<_>>(),
            ["3", "9"]
        );
        assert_eq!(Features::of(&[]).most_seen(usize::MAX).len(), Catalogue::get().films().len());
    }
}
