//! Training by stochastic gradient descent. One in ten ratings is held out to evaluate the result.

use super::{Factors, FilmPart, HeldOut, Model, dot};
use crate::catalogue::{Catalogue, FilmId};
use crate::random::Rng;
use crate::rating::{Ratings, Stars};
use thiserror::Error;

const SEED: u64 = 2006;
/// One in this many ratings is held out.
const HELD_OUT: usize = 10;

/// The parameters of a training.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Training {
    /// How many times the training goes through all ratings.
    pub epochs: usize,
    /// The learning rate.
    pub rate: f32,
    /// The regularization: how much all parameters shrink in each step.
    pub regularisation: f32,
}

impl Default for Training {
    fn default() -> Self {
        Self { epochs: 30, rate: 0.05, regularisation: 0.05 }
    }
}

/// Why a training gives no model.
#[derive(Clone, Copy, Debug, PartialEq, Error)]
pub enum TrainError {
    /// There are too few ratings to train with, or to evaluate the model.
    #[error("{0} ratings are too few")]
    TooFew(usize),
    /// The model predicts worse than the mean, or not even numbers.
    #[error("it has diverged: held-out error {error:.3}, the mean alone has {error_of_mean:.3}")]
    Diverged {
        /// The error of the model.
        error: f32,
        /// The error of the mean.
        error_of_mean: f32,
    },
}

/// A rating for the training, with the indexes of viewer and film.
struct Sample {
    viewer: usize,
    film: usize,
    stars: f32,
}

impl Training {
    /// Trains a model with the ratings of all viewers.
    ///
    /// # Errors
    /// There are too few ratings, or the model has diverged.
    pub fn run(&self, viewers: &[Ratings]) -> Result<Model, TrainError> {
        let mut lessons = lessons(viewers);
        let count = viewers.iter().map(|ratings| ratings.0.len()).sum();
        if lessons.is_empty() || lessons.len() == count {
            return Err(TrainError::TooFew(count));
        }
        let mean = lessons.iter().map(|lesson| lesson.stars).sum::<f32>() / lessons.len() as f32;
        let draw = Rng::new(SEED);
        let mut films = parts(Catalogue::get().films().len(), &draw);
        let mut tastes = parts(viewers.len(), &draw);
        for epoch in 0..self.epochs {
            draw.shuffle(&mut lessons);
            let rate = self.rate / (1.0 + 0.1 * epoch as f32);
            for lesson in &lessons {
                self.learn(rate, mean, lesson, &mut tastes[lesson.viewer], &mut films[lesson.film]);
            }
        }
        let held_out = HeldOut { error: 0.0, error_of_mean: 0.0, ratings: 0 };
        let mut model = Model { mean, films, held_out, ratings: count };
        model.held_out = model.measure(viewers);
        let HeldOut { error, error_of_mean, .. } = model.held_out;
        // In this order, because every comparison with NaN is false.
        if error < error_of_mean {
            Ok(model)
        } else {
            Err(TrainError::Diverged { error, error_of_mean })
        }
    }

    fn learn(
        &self,
        rate: f32,
        mean: f32,
        lesson: &Sample,
        viewer: &mut FilmPart,
        film: &mut FilmPart,
    ) {
        let expected = mean + viewer.bias + film.bias + dot(&viewer.factors, &film.factors);
        let error = lesson.stars - expected;
        let step = |value: &mut f32, slope: f32| {
            *value += rate * (error * slope - self.regularisation * *value);
        };
        step(&mut viewer.bias, 1.0);
        step(&mut film.bias, 1.0);
        for (own, other) in viewer.factors.iter_mut().zip(&mut film.factors) {
            let before = *own;
            step(own, *other);
            step(other, before);
        }
    }
}

impl Model {
    /// Computes the taste of each viewer from the ratings that were not held out, as a server does, and predicts the
    /// others.
    fn measure(&self, viewers: &[Ratings]) -> HeldOut {
        let (mut squares, mut squares_of_mean, mut ratings) = (0.0, 0.0, 0);
        for (viewer, rated) in viewers.iter().enumerate() {
            let all = || rated.0.iter().map(|(film, stars)| (*film, *stars));
            let taste = self.taste_of(all().filter(|(film, _)| !is_held_out(viewer, *film)));
            for (film, stars) in all().filter(|(film, _)| is_held_out(viewer, *film)) {
                let Some(at) = Catalogue::get().position(film) else { continue };
                squares += (stars.stars() - self.expected(&self.films[at], &taste)).powi(2);
                squares_of_mean += (stars.stars() - self.mean).powi(2);
                ratings += 1;
            }
        }
        let root = |squares: f32| (squares / ratings as f32).sqrt();
        HeldOut { error: root(squares), error_of_mean: root(squares_of_mean), ratings }
    }
}

/// Biases of zero, and small random factors.
fn parts(count: usize, draw: &Rng) -> Vec<FilmPart> {
    let factors = || -> Factors { std::array::from_fn(|_| 0.1 * draw.normal()) };
    (0..count).map(|_| FilmPart { bias: 0.0, factors: factors() }).collect()
}

fn lessons(viewers: &[Ratings]) -> Vec<Sample> {
    let lesson = |viewer: usize, film: FilmId, stars: Stars| {
        let place = Catalogue::get().position(film).filter(|_| !is_held_out(viewer, film))?;
        Some(Sample { viewer, film: place, stars: stars.stars() })
    };
    let of = |(viewer, rated): (usize, &Ratings)| {
        rated.0.iter().filter_map(|(film, stars)| lesson(viewer, *film, *stars)).collect::<Vec<_>>()
    };
    viewers.iter().enumerate().flat_map(of).collect()
}

/// Whether a rating is held out. The choice depends only on viewer and film.
fn is_held_out(viewer: usize, film: FilmId) -> bool {
    Rng::new(((viewer as u64) << 32) | u64::from(film.number())).below(HELD_OUT) == 0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::population::Population;

    fn viewers(count: u32) -> Vec<Ratings> {
        let population = Population::default();
        (0..count).map(|viewer| population.ratings(viewer)).collect()
    }

    #[test]
    fn a_model_predicts_held_out_ratings_and_round_trips() {
        let viewers = viewers(300);
        let model = Training::default().run(&viewers).unwrap();
        let HeldOut { error, error_of_mean, ratings } = model.held_out;
        assert!(error < 0.9 * error_of_mean, "{error} {error_of_mean}");
        assert!((model.ratings / 12..model.ratings / 8).contains(&ratings), "{ratings}");
        assert_eq!(Model::read(&model.bytes().unwrap()).unwrap(), model);

        let rated = &viewers[0];
        let top = model.top(&model.taste(rated), rated, 20);
        assert_eq!(top.len(), 20);
        assert!(top.is_sorted_by(|a, b| a.expected >= b.expected));
        assert!(top.iter().all(|pick| !rated.0.contains_key(&pick.film.id)));
        let everything = model.top(&model.taste(rated), rated, usize::MAX / 2);
        assert_eq!(everything.len(), Catalogue::get().films().len() - rated.0.len());
        assert_eq!(everything[..20], top);
    }

    #[test]
    fn a_diverging_training_yields_no_model() {
        let viewers = viewers(50);
        let wild = Training { rate: 5.0, ..Training::default() };
        assert!(matches!(wild.run(&viewers), Err(TrainError::Diverged { .. })));
        for few in [&[][..], &viewers[..0], &[Ratings::default()]] {
            assert_eq!(Training::default().run(few), Err(TrainError::TooFew(0)));
        }
    }

    #[test]
    fn damaged_and_foreign_models_are_refused() {
        let model = Training::default().run(&viewers(200)).unwrap();
        let text = String::from_utf8(model.bytes().unwrap()).unwrap();
        let fewer = Model { films: model.films[1..].to_vec(), ..model };
        let no_number = text.replacen("\"mean\":", "\"mean\":null,\"was\":", 1);
        let infinite = text.replacen("\"bias\":", "\"bias\":1e300,\"was\":", 1);
        assert!(no_number != text && infinite != text);
        for bad in [
            &text.as_bytes()[..text.len() / 2],
            b"",
            no_number.as_bytes(),
            infinite.as_bytes(),
            &fewer.bytes().unwrap(),
        ] {
            assert!(Model::read(bad).is_err());
        }
    }

    #[test]
    fn predictions_improve_with_training_and_with_ratings() {
        let error = |count, epochs| {
            let model = Training { epochs, ..Training::default() }.run(&viewers(count)).unwrap();
            model.held_out.error
        };
        let usual = error(600, Training::default().epochs);
        let (hasty, few) = (error(600, 2), error(200, Training::default().epochs));
        assert!(usual < hasty && usual < few, "{usual}: {hasty} after two rounds, {few} of a few");
    }
}
