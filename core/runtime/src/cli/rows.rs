//! The commands `tables` and `rows`.

use super::Session;
use super::arguments::{Guard, Row, RowAction};
use super::columns::{Columns, cell, size};
use super::terminal::{Exit, Outcome};
use crate::Error;
use crate::operator::protocol::{Request, TableSize};
use quorate_machine::operator::{JsonPage, JsonRow, Start};
use serde::Serialize;
use serde_json::value::RawValue;
use std::path::PathBuf;

/// How much of each row a list shows, unless it is JSON.
const LISTED_BYTES: usize = 160;

/// A row in the output. Its JSON is passed on as it is, so that large numbers keep their digits.
#[derive(Serialize)]
struct RowOutput<'a> {
    key: Option<&'a RawValue>,
    row: Option<&'a RawValue>,
    digest: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'a str>,
}

impl Session<'_> {
    pub(super) async fn tables(&self) -> Outcome<()> {
        let tables: Vec<TableSize> = self.operator.ask(&Request::Tables).await?;
        let rows = tables.iter().map(|it| [it.table.clone(), it.rows.to_string(), size(it.bytes)]);
        self.terminal.show(&tables, || {
            Columns::new(["TABLE", "ROWS", "ESTIMATED SIZE"], rows).to_string()
        })?;
        if tables.is_empty() {
            self.terminal.note("the application declares no table: see `Schema::table`");
        }
        Ok(())
    }

    pub(super) async fn rows(&self, action: RowAction) -> Outcome<()> {
        match action {
            RowAction::List { table, after, limit } => self.list(table, after, limit).await,
            RowAction::Get(name) => {
                let row = self.get(&name).await?;
                self.terminal.show(&shown(&row), || columns(std::slice::from_ref(&row), usize::MAX))
            }
            RowAction::Mend { row, json, file, guard } => {
                let json = file.map(read_text).transpose()?.or(json);
                self.edit(row, json, guard).await
            }
            RowAction::Delete { row, guard } => self.edit(row, None, guard).await,
        }
    }

    async fn list(&self, table: String, after: Option<String>, limit: usize) -> Outcome<()> {
        let limit = if limit == 0 { usize::MAX } else { limit };
        let mut rows = Vec::new();
        let mut next = Some(after.map_or(Start::First, Start::After));
        while let Some(start) = next.take_if(|_| rows.len() < limit) {
            let request = Request::Rows { table: table.clone(), start, limit: limit - rows.len() };
            let page: JsonPage = self.operator.ask(&request).await?;
            rows.extend(page.rows);
            next = page.next;
        }
        self.terminal
            .show(&Vec::from_iter(rows.iter().map(shown)), || columns(&rows, LISTED_BYTES))?;
        if next.is_some() {
            self.terminal.note("there are more rows: go on with --after KEY, or use --limit 0");
        }
        Ok(())
    }

    async fn get(&self, Row { table, key }: &Row) -> Outcome<JsonRow> {
        Ok(self.operator.ask(&Request::Row { table: table.clone(), key: key.clone() }).await?)
    }

    /// Without JSON, it deletes the row.
    async fn edit(&self, name: Row, json: Option<String>, guard: Guard) -> Outcome<()> {
        if let Some(Err(error)) = json.as_deref().map(serde_json::from_str::<&RawValue>) {
            let reason =
                format!("the new row is not JSON, in which a string needs quotes: {error}");
            return Err(Exit::Failed.because(reason));
        }
        let JsonRow { row: old, digest, .. } = self.get(&name).await?;
        if guard.if_match.is_some_and(|expected| !expected.eq_ignore_ascii_case(&digest)) {
            return Err(Exit::Changed.because("the row has another digest: get it again"));
        }
        let Row { table, key } = name;
        let consequence = [
            format!("The row {key} of {table} has this content:"),
            format!("  {}", old.as_deref().unwrap_or("unreadable")),
            match &json {
                Some(json) => format!("It will be replaced by {}", json.trim()),
                None => "It will be deleted, with the rows that cascade from it.".to_owned(),
            },
            "Indexes will be updated, but none of the application's checks will run.".to_owned(),
        ];
        let options = format!("--if-match {digest} --yes");
        self.terminal.confirm_unless(&options, guard.yes, &consequence).await?;
        let verb = if json.is_some() { "mended" } else { "deleted" };
        let message = format!("the row {key} of {table} is {verb}");
        self.operator.ask::<()>(&Request::Edit { table, key, digest, row: json }).await?;
        self.terminal.done(&message)
    }
}

fn shown(row: &JsonRow) -> RowOutput<'_> {
    fn raw(json: Option<&str>) -> Option<&RawValue> {
        serde_json::from_str(json?).ok()
    }
    let JsonRow { key, row, digest, error } = row;
    RowOutput {
        key: raw(key.as_deref()),
        row: raw(row.as_deref()),
        digest,
        error: error.as_deref(),
    }
}

/// Each row is cut after so many bytes.
fn columns(rows: &[JsonRow], limit: usize) -> String {
    let row = |JsonRow { key, row, digest, error }: &JsonRow| {
        let error = error.as_ref().map(|error| format!("  (cannot be decoded: {error})"));
        let whole = row.as_deref().unwrap_or_default();
        let start = &whole[..whole.floor_char_boundary(limit)];
        let cut = if start.len() < whole.len() { "…" } else { "" };
        [cell(key.as_ref()), digest.clone(), format!("{start}{cut}{}", cell(error))]
    };
    Columns::new(["KEY", "DIGEST", "ROW"], rows.iter().map(row)).to_string()
}

fn read_text(path: PathBuf) -> Result<String, Error> {
    let bytes = std::fs::read(&path).map_err(|source| Error::Io { path: path.clone(), source })?;
    let (text, _, had_errors) = encoding_rs::UTF_8.decode(&bytes);
    if had_errors {
        let path = path.display();
        return Err(format!("{path} is neither UTF-8, nor UTF-16 with a byte order mark").into());
    }
    Ok(text.into_owned())
}
