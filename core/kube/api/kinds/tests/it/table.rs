//! The table of types accepts nothing that the Rust types refuse. `OBJECTS=20000` tries more objects of each kind.

use quorate_resources::Object;
use quorate_resources::canonical::table::{self, FieldType, Message, Shape};
use quorate_seams::{Random, SeededRandom};
use serde_json::{Map, Value, json};

fn fields(message: &Message, depth: u64, random: &SeededRandom) -> Map<String, Value> {
    let (mut all, count) = (Map::new(), u64::try_from(message.fields.len()).unwrap());
    for field in message.fields.iter().filter(|_| depth < 10 && random.below(count + 1) < 3) {
        match (field.shape, value(field.kind, depth + 1, random)) {
            (_, Value::Object(inlined)) if field.name == "+" => all.extend(inlined),
            (shape, one) => {
                let shaped = match shape {
                    Shape::List if random.below(100) > 0 => json!([one]),
                    Shape::Map if random.below(100) > 0 => json!({ "key": one }),
                    _ => one,
                };
                all.insert(field.name.to_owned(), shaped);
            }
        }
    }
    all
}

/// Mostly a valid one.
fn value(kind: FieldType, depth: u64, random: &SeededRandom) -> Value {
    match kind {
        _ if random.below(30) == 0 => {
            let mut odd = json!([null, "", "9999-12-31T23:59:59Z", -1, 0.5, 1_u64 << 31, true, [], [null], {}, { "x": 1 }]);
            odd[usize::try_from(random.below(11)).unwrap()].take()
        }
        FieldType::Message(id) => fields(id.get(), depth, random).into(),
        FieldType::Bool => true.into(),
        FieldType::Integer | FieldType::IntOrString | FieldType::Double => i32::MAX.into(),
        FieldType::Time | FieldType::MicroTime => "2026-01-02T15:04:05Z".into(),
        _ => "1234".into(),
    }
}

#[test]
fn checking_by_the_table_gives_the_result_of_decoding() {
    let count = std::env::var("OBJECTS").map_or(500, |it| it.parse().unwrap());
    let random = SeededRandom::new(1);
    for info in quorate_kinds::registry().kinds() {
        let Some(message) = table::of_kind(&info.api_version(), &info.kind) else { continue };
        let mut valid = 0;
        for _ in 0..count {
            let mut json = Value::from(fields(message, 0, &random));
            (json["apiVersion"], json["kind"]) = (json!(info.api_version()), json!(info.kind));
            let Ok(mut object) = Object::from_value(json) else { continue };
            let by_table = (info.check)(&object);
            // The table leaves an object with this field to its type.
            object.metadata.other.entry("selfLink").or_insert(json!(""));
            assert_eq!(by_table, (info.check)(&object), "{}", json!(object));
            valid += usize::from(by_table.is_ok());
        }
        assert!((count / 20..count).contains(&valid), "{valid} of {}", info.kind);
    }
}
