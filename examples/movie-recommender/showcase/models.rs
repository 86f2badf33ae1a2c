//! Steps with models: valid ones are used, invalid ones never are.

use crate::load::Load;
use crate::pods::{pods, ready};
use crate::rates::metric;
use crate::report::Failure;
use crate::stage::Stage;
use movie_recommender::{Catalogue, Model, Shelf, Stars};
use quorate::agent::LogOptions;
use quorate::json;
use quorate::serde_json::Value;
use std::fs;

/// Requests per second while models and versions change.
pub(crate) const BASE_RATE: u32 = 100;

impl Stage {
    fn models(&self) -> Shelf {
        Shelf::new(self.workspace.volume(), "model")
    }

    fn newest(&self) -> Option<(u64, Model)> {
        self.models().newer(0, &mut Vec::new(), Model::read, |_, _| {})
    }

    /// Checks that the model of the whole data set is better than the mean of all ratings.
    pub(crate) async fn first_model(&self) -> Result<String, Failure> {
        let all = self.viewers.all().await?;
        let all = all.iter().map(|viewer| viewer.spec.ratings.0.len()).sum();
        let whole = async || self.newest().filter(|(_, model)| model.ratings >= all);
        let (_, model) = self.observe("a model of all ratings", whole).await?;
        let held_out = model.held_out;
        // The trainer rejects a model that is no better; this one has to be much better.
        if held_out.error > 0.9 * held_out.error_of_mean {
            return Err(format!("the model is hardly better than the mean: {held_out:?}").into());
        }
        Ok(format!(
            "its predictions are {:.2} stars off, those of the mean {:.2}, on {} ratings that it has not seen",
            held_out.error, held_out.error_of_mean, held_out.ratings
        ))
    }

    /// Checks that a rating leads to a new model, which all pods switch to without failing a request.
    pub(crate) async fn new_model(&self) -> Result<String, Failure> {
        let load = Load::start(&self.address("serving")?, BASE_RATE, self.population);
        let known = self.newest().map_or(0, |(number, _)| number);
        self.rate(known).await?;
        let mut all = load.take();
        let changed = async || {
            // So many requests reach every pod.
            let tally = if load.answered() < 50 { return None } else { load.take() };
            let new = tally.models.iter().all(|model| *model > known);
            all.add(tally);
            new.then_some(())
        };
        self.observe("answers of a new model only", changed).await?;
        all.add(load.finish().await?);
        let all = all.flawless()?;
        Ok(format!("models {:?} served in turn; {all}", all.models))
    }

    /// Changes a rating, so that there is something to learn. `number` makes the new rating differ each time.
    async fn rate(&self, number: u64) -> Result<(), Failure> {
        let film = Catalogue::get().films()[0].id;
        let stars = Stars::try_from(if number.is_multiple_of(2) { 2.0 } else { 4.0 })?;
        let other = Stars::try_from(3.0)?;
        for stars in [other, stars] {
            self.viewers.rate("viewer-0001", film, stars).await?;
        }
        Ok(())
    }

    /// Checks that every pod rejects a damaged file, and keeps the last valid model.
    pub(crate) async fn damaged_model(&self) -> Result<String, Failure> {
        let (number, _) = self.newest().ok_or("there is no model")?;
        let good = fs::read(self.models().path(number))?;
        let damaged = self.models().path(number + 1000);
        let before = self.refusals().await;
        fs::write(&damaged, &good[..good.len() / 2])?;
        let refused = async || {
            let now = self.refusals().await;
            (now.len() == before.len() && now.iter().zip(&before).all(|(now, before)| now > before))
                .then_some(now.len())
        };
        let count = self.observe("every pod to refuse the file", refused).await?;
        let load = Load::start(&self.address("serving")?, BASE_RATE, self.population);
        self.observe("answers", async || (load.answered() >= 50).then_some(())).await?;
        let tally = load.finish().await?.flawless()?;
        fs::remove_file(damaged)?;
        if tally.models.contains(&(number + 1000)) {
            return Err("the damaged model serves".into());
        }
        Ok(format!("{count} pods have refused half a file and serve on"))
    }

    /// The number of files that each serving pod has rejected.
    async fn refusals(&self) -> Vec<u64> {
        let mut counts = Vec::new();
        for pod in ready(&self.cluster.snapshot(), "serving") {
            counts.extend(metric(&self.caller, &pod, "files_refused_total").await);
        }
        counts
    }

    /// Checks that a trainer with an extreme learning rate publishes nothing, and recovers with the usual one.
    pub(crate) async fn diverging_trainer(&self) -> Result<String, Failure> {
        let usual = self.set_rate("50").await?;
        let diverged = async || {
            let snapshot = self.cluster.snapshot();
            for pod in pods(&snapshot, "training") {
                let key = pod.metadata().key();
                let log = self.cluster.logs(&key, "training", &LogOptions::default()).await;
                if log.is_ok_and(|text| text.contains("diverged")) {
                    return Some(());
                }
            }
            None
        };
        self.observe("the trainer to diverge", diverged).await?;
        let (number, model) = self.newest().ok_or("there is no model")?;
        let held_out = model.held_out;
        if held_out.error > held_out.error_of_mean {
            return Err(format!("model {number} is a bad one: {held_out:?}").into());
        }
        self.set_rate(&usual).await?;
        let next = async || self.newest().filter(|(newest, _)| *newest > number);
        let (next, _) = self.observe("a model after it", next).await?;
        Ok(format!("it published nothing, model {number} stayed; put right, it made model {next}"))
    }

    /// Changes the trainer's learning rate, and returns the former one.
    async fn set_rate(&self, rate: &str) -> Result<String, Failure> {
        let changed = |template: &mut Value| {
            let variables = template["spec"]["containers"][0]["env"].as_array_mut()?;
            let variable = variables.iter_mut().find(|it| it["name"] == "LEARNING_RATE")?;
            let before = std::mem::replace(&mut variable["value"], json!(rate));
            before.as_str().map(str::to_owned)
        };
        self.change_template("training", changed).await
    }
}
