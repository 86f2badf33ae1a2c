//! The taste of one viewer, computed from their ratings.

use super::{FACTORS, Factors, Model};
use crate::catalogue::{Catalogue, FilmId};
use crate::rating::{Ratings, Stars};

/// The bias and the factors.
const UNKNOWNS: usize = FACTORS + 1;
/// The weight of the assumption that a viewer is average; each rating has the weight 1.
const PRIOR_WEIGHT: f32 = 1.0;

/// The parameters of one viewer.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Taste {
    pub(super) bias: f32,
    pub(super) factors: Factors,
}

impl Model {
    /// The taste that explains the ratings best, by ridge regression over the films' factors.
    #[must_use]
    pub fn taste(&self, ratings: &Ratings) -> Taste {
        self.taste_of(ratings.0.iter().map(|(film, stars)| (*film, *stars)))
    }

    pub(super) fn taste_of(&self, ratings: impl Iterator<Item = (FilmId, Stars)>) -> Taste {
        let mut equations = [[0.0; UNKNOWNS + 1]; UNKNOWNS];
        for (at, equation) in equations.iter_mut().enumerate() {
            equation[at] = PRIOR_WEIGHT;
        }
        for (film, stars) in ratings {
            let Some(at) = Catalogue::get().position(film) else { continue };
            let film = &self.films[at];
            let left = stars.stars() - self.mean - film.bias;
            // The viewer's bias has the same weight for every film.
            let known: [f32; UNKNOWNS + 1] = std::array::from_fn(|at| match at {
                0 => 1.0,
                UNKNOWNS => left,
                at => film.factors[at - 1],
            });
            for (equation, weight) in equations.iter_mut().zip(&known) {
                equation.iter_mut().zip(&known).for_each(|(sum, value)| *sum += weight * value);
            }
        }
        let solved = solve(equations);
        Taste { bias: solved[0], factors: std::array::from_fn(|at| solved[at + 1]) }
    }
}

/// Solves linear equations by Gauss-Jordan elimination; the last column contains the right-hand sides. No pivoting is
/// needed: the matrix is a product AᵀA with an addition to the diagonal, and so it is positive definite.
fn solve(mut equations: [[f32; UNKNOWNS + 1]; UNKNOWNS]) -> [f32; UNKNOWNS] {
    for at in 0..UNKNOWNS {
        let pivot = equations[at][at];
        equations[at].iter_mut().for_each(|value| *value /= pivot);
        let row = equations[at];
        for (_, equation) in equations.iter_mut().enumerate().filter(|(other, _)| *other != at) {
            let times = equation[at];
            equation.iter_mut().zip(&row).for_each(|(value, own)| *value -= times * own);
        }
    }
    equations.map(|equation| equation[UNKNOWNS])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equations_are_solved() {
        let wanted: [f32; UNKNOWNS] = std::array::from_fn(|at| at as f32 - 5.0);
        let equations = std::array::from_fn(|row| {
            let mut equation = [0.0; UNKNOWNS + 1];
            for column in 0..UNKNOWNS {
                equation[column] = if row == column { 20.0 } else { 1.0 / (row + column) as f32 };
                equation[UNKNOWNS] += equation[column] * wanted[column];
            }
            equation
        });
        for (found, wanted) in solve(equations).iter().zip(&wanted) {
            assert!((found - wanted).abs() < 1e-4, "{found} {wanted}");
        }
    }
}
