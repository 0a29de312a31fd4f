//! Runs the commands of package_client.py with the Rust package. Usage: adapter URL...

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use std::{env, fmt, fs, future, io, process};

use futures_util::{StreamExt, TryStreamExt};
use serde_json::{Value, json};
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use weir::{Client, ErrorKind, Event, NewEvent, Part, Settings, Start, Timer};

type Failure = Box<dyn std::error::Error + Send + Sync>;
type Outcome = Result<Value, Failure>;

/// Calls a builder's method only if the command has the option.
trait With: Sized {
    fn with<T>(self, option: Option<T>, method: impl FnOnce(Self, T) -> Self) -> Self {
        match option {
            Some(value) => method(self, value),
            None => self,
        }
    }

    fn when(self, flag: &Value, method: impl FnOnce(Self) -> Self) -> Self {
        if flag == true { method(self) } else { self }
    }
}

impl<T> With for T {}

fn text(value: &Value) -> &str {
    value.as_str().expect("a string")
}

fn texts(value: &Value) -> impl Iterator<Item = &str> {
    value.as_array().expect("a list").iter().map(text)
}

fn count<T: TryFrom<u64>>(value: &Value) -> Option<T> {
    value.as_u64()?.try_into().ok()
}

fn seconds(value: &Value) -> Option<Duration> {
    value.as_f64().map(Duration::from_secs_f64)
}

fn time(value: &Value) -> Option<SystemTime> {
    value.as_str().map(|text| humantime::parse_rfc3339(text).unwrap())
}

fn time_text(time: SystemTime) -> String {
    humantime::format_rfc3339_millis(time).to_string()
}

/// Returns the values of each key.
fn lists(value: &Value) -> impl Iterator<Item = (&String, impl Iterator<Item = &str>)> {
    value.as_object().into_iter().flatten().map(|(key, values)| (key, texts(values)))
}

/// Prints the package's warnings.
struct Warnings;

impl tracing::Subscriber for Warnings {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        *metadata.level() <= tracing::Level::WARN
    }

    fn event(&self, event: &tracing::Event<'_>) {
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| eprintln!("{field}: {value:?}"));
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

fn from_hex(hex: &str) -> Vec<u8> {
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}

fn say(item: Value) {
    println!("{}", json!({ "item": item }));
}

fn next_line() -> Option<String> {
    io::stdin().lines().next().map(Result::unwrap)
}

async fn produce(client: &Client, command: &Value) -> Outcome {
    let namespace = text(&command["namespace"]);
    let mut produce = match (&command["data"], &command["hex"]) {
        (Value::String(data), _) => client.produce(namespace, data),
        (_, Value::String(hex)) => client.produce(namespace, from_hex(hex)),
        (Value::Null, hex) => client.produce_batch(namespace, texts(hex).map(from_hex)),
        (data, _) => client.produce_batch(namespace, texts(data)),
    };
    for (key, value) in command["attributes"].as_object().into_iter().flatten() {
        produce = produce.attribute(key, text(value));
    }
    if let Some(count) = command["replicas"].as_u64() {
        produce = produce.replicas(count.try_into().unwrap());
    }
    if command["local"] == true {
        produce = produce.local();
    }
    let produce = produce
        .with(seconds(&command["delay"]), weir::Produce::delay)
        .with(time(&command["at"]), weir::Produce::at)
        .with(command["key"].as_str(), weir::Produce::key)
        .with(command["expect"].as_u64(), weir::Produce::expect_version);
    let produced = match seconds(&command["cancel_after"]) {
        Some(time) => tokio::time::timeout(time, produce).await,
        None => Ok(produce.await),
    };
    let Ok(produced) = produced else { return Ok(json!({"cancelled": true})) };
    let weir::Produced { id, number, repeated, nodes, count, timer, due, .. } = produced?;
    Ok(json!({
        "id": id,
        "number": number,
        "repeated": repeated,
        "nodes": nodes,
        "count": count,
        "timer": timer,
        "due": due.map(time_text),
    }))
}

async fn produce_each(client: Client, events: Vec<Value>) -> Vec<Value> {
    let mut results = Vec::new();
    for event in events {
        results.push(match produce(&client, &event).await {
            Ok(result) => result,
            Err(failure) => {
                json!({"error": report(&failure)["error"], "detail": failure.to_string()})
            }
        });
    }
    results
}

async fn produce_many(client: &Client, command: &Value) -> Outcome {
    let callers: Vec<Vec<Value>> = serde_json::from_value(command["callers"].clone())?;
    let tasks =
        callers.into_iter().map(|events| tokio::spawn(produce_each(client.clone(), events)));
    let tasks: Vec<_> = tasks.collect();
    say(json!({"started": true}));
    let mut results = Vec::new();
    for task in tasks {
        results.push(task.await?);
    }
    Ok(results.into())
}

/// Reads the token from a file, which may also say `fail` or `hang`.
async fn token_from(path: String, running: Arc<tokio::sync::Mutex<()>>) -> io::Result<String> {
    let Ok(_running) = running.try_lock() else {
        eprintln!("two invocations of the token function overlap");
        process::exit(1);
    };
    let token = fs::read_to_string(path)?;
    match token.trim() {
        "fail" => Err(io::Error::other("the file says fail")),
        "hang" => {
            eprintln!("token function hangs");
            future::pending().await
        }
        _ => Ok(token),
    }
}

fn row_of(Timer { id, namespace, due, data, cut, .. }: Timer) -> Value {
    let text = String::from_utf8_lossy(&data);
    json!({"id": id, "namespace": namespace, "due": time_text(due), "text": text, "cut": cut})
}

async fn timers(client: &Client, command: &Value) -> Outcome {
    let list = client.timers(text(&command["pattern"]));
    let list = if command["linearizable"] == true { list.linearizable() } else { list };
    let rows = list.stream().map_ok(row_of);
    Ok(rows.try_collect::<Vec<_>>().await?.into())
}

/// Returns the state of a subscription, after the change that the command names.
async fn state(client: &Client, command: &Value) -> Outcome {
    let name = text(&command["name"]);
    let state = match (command["paused"].as_bool(), count(&command["per_minute"])) {
        (Some(true), _) => client.pause_subscription(name).await?,
        (Some(false), _) => client.resume_subscription(name).await?,
        (_, Some(0)) => client.remove_rate_limit(name).await?,
        (_, Some(jobs)) => client.limit_rate(name, jobs, Duration::from_secs(60)).await?,
        (None, None) => client.subscription(name).await?,
    };
    Ok(json!({"paused": state.paused, "rate": state.rate}))
}

async fn consume(client: &Client, command: &Value) -> Outcome {
    let mut read = client.read(texts(&command["patterns"]));
    for (key, values) in lists(&command["attributes"]) {
        read = values.fold(read, |read, value| read.attribute(key, value));
    }
    for (key, values) in lists(&command["any_attributes"]) {
        read = read.any_attribute(key, values);
    }
    let mut events = read
        .when(&command["follow"], weir::Read::follow)
        .when(&command["latest"], weir::Read::latest)
        .when(&command["gone"], |read| read.on_gone(|_| say(json!({"gone": true}))))
        .with(command["start"].as_str(), |read, cursor| read.start(Start::Cursor(cursor.into())))
        .with(command["from_id"].as_str(), |read, id| read.start(Start::Id(id.into())))
        .with(time(&command["until"]), weir::Read::until_time)
        .with(count(&command["limit"]), weir::Read::limit)
        .with(count(&command["last"]), weir::Read::last)
        .await?;
    while let Some(event) = events.try_next().await? {
        let mut attributes = BTreeMap::<_, Vec<_>>::new();
        for (key, value) in event.attributes.iter() {
            attributes.entry(key).or_default().push(String::from_utf8_lossy(value));
        }
        say(json!({
            "id": event.id,
            "namespace": event.namespace,
            "text": event.text().ok(),
            "hex": event.data.iter().map(|byte| format!("{byte:02x}")).collect::<String>(),
            "cursor": event.cursor,
            "attributes": attributes,
        }));
    }
    Ok(Value::Null)
}

async fn update(client: &Client, command: &Value) -> Outcome {
    let decide = |history: &[Event]| -> Result<_, Failure> {
        let Some(amount) = command["amount"].as_i64() else {
            return Ok(vec![NewEvent::json(&(history.len() + 1))?]);
        };
        if history.iter().map(Event::json::<i64>).sum::<Result<i64, _>>()? >= amount {
            Ok(vec![NewEvent::json(&-amount)?])
        } else if command["raises"] == true {
            Err("not enough money".into())
        } else {
            Ok(vec![])
        }
    };
    let update = client.update(text(&command["namespace"]));
    let update = if command["skip_plain"] == true { update.skip_plain() } else { update };
    let produced = update.with(command["key"].as_str(), weir::Update::key).decide(decide).await?;
    Ok(produced.map(|first| json!({"number": first.number, "repeated": first.repeated})).into())
}

fn part_of(part: &Value) -> Part {
    let (namespace, version) = (text(&part["namespace"]), part["expect"].as_u64());
    match (part.get("events"), count(&part["keep"])) {
        (Some(all), _) => Part::append(namespace, texts(all))
            .with(version, Part::expect_version)
            .with(seconds(&part["delay"]), Part::delay)
            .with(time(&part["at"]), Part::at),
        _ if part["cancel"].is_string() => Part::cancel(namespace, text(&part["cancel"])),
        (None, Some(keep)) => Part::trim_to_last(namespace, keep),
        (None, None) => Part::check(namespace, version.expect("a version")),
    }
}

async fn transact(client: &Client, command: &Value) -> Outcome {
    let transact = client.transact(command["parts"].as_array().unwrap().iter().map(part_of));
    let done = transact.with(command["key"].as_str(), weir::Transact::key).await?;
    let parts = done.parts.iter().map(|part| {
        json!({
            "count": part.count,
            "version": part.version,
            "timer": part.timer,
            "due": part.due.map(time_text),
            "cancelled": part.cancelled,
        })
    });
    Ok(json!({"repeated": done.repeated, "parts": Value::from_iter(parts)}))
}

async fn subscribe_or_change(client: &Client, command: &Value) -> Outcome {
    let name = text(&command["name"]);
    let settings = Settings {
        attempts: count(&command["attempts"]),
        ack_wait: seconds(&command["ack_wait"]),
        concurrency: count(&command["concurrency"]),
        retry_delay: seconds(&command["retry_delay"]),
        retry_delay_max: seconds(&command["retry_delay_max"]),
    };
    let Some(patterns) = command.get("patterns") else {
        client.change_subscription(name, settings).await?;
        return Ok(Value::Null);
    };
    let mut subscribe = client.subscribe(name, texts(patterns)).settings(settings);
    for (key, values) in lists(&command["attributes"]) {
        subscribe = values.fold(subscribe, |subscribe, value| subscribe.attribute(key, value));
    }
    for (key, values) in lists(&command["any_attributes"]) {
        subscribe = subscribe.any_attribute(key, values);
    }
    subscribe.update(command["update"] == true).await?;
    Ok(Value::Null)
}

async fn work(client: &Client, command: &Value) -> Outcome {
    let mut jobs = client
        .work(text(&command["subscription"]))
        .with(count(&command["batch"]), weir::Work::batch)
        .with(seconds(&command["idle"]), weir::Work::idle)
        .jobs()
        .take(count(&command["stop_after"]).unwrap_or(usize::MAX));
    while let Some(job) = jobs.try_next().await? {
        say(json!({"id": job.id, "text": job.text()?, "attempt": job.attempt()}));
        if command["hold"] == true {
            tokio::task::spawn_blocking(next_line).await?;
        }
        if command["reply"] == true {
            job.reply(job.text()?.to_uppercase()).await?;
        }
        let settled = match seconds(&command["delay"]) {
            _ if command["park"].is_string() => job.park("hopeless").await,
            _ if Some(job.attempt()) > count(&command["fail"]) => job.ack().await,
            Some(delay) => job.nack_with_delay("failed", delay).await,
            None => job.nack("failed").await,
        };
        match settled {
            Err(error) if matches!(error.kind(), ErrorKind::LeaseLost | ErrorKind::Unavailable) => {
                eprintln!("the job may come again: {error}");
            }
            other => other?,
        }
    }
    jobs.into_inner().stop().await;
    Ok(Value::Null)
}

async fn run(client: &Client, command: &Value) -> Outcome {
    match text(&command["do"]) {
        "produce" | "produce_batch" => produce(client, command).await,
        "produce_many" => produce_many(client, command).await,
        "consume" => consume(client, command).await,
        "pattern_of" => Ok(weir::pattern_of(text(&command["namespace"])).into()),
        "increment" | "withdraw" => update(client, command).await,
        "transact" => transact(client, command).await,
        "subscribe" | "change" => subscribe_or_change(client, command).await,
        "pause" | "limit_rate" | "state" => state(client, command).await,
        "timers" => timers(client, command).await,
        "timer" if command["linearizable"] == true => {
            Ok(row_of(client.linearizable_timer(text(&command["id"])).await?))
        }
        "timer" => Ok(row_of(client.timer(text(&command["id"])).await?)),
        "cancel_timer" => Ok(client.cancel_timer(text(&command["id"])).await?.into()),
        "work" => work(client, command).await,
        other => panic!("there is no command {other}"),
    }
}

fn report(failure: &Failure) -> Value {
    let error = failure.downcast_ref::<weir::Error>();
    let mut line = json!({"detail": failure.to_string(), "part": error.and_then(|e| e.part())});
    line["error"] = match error.map(weir::Error::kind) {
        None | Some(ErrorKind::Other) => "WeirError".into(),
        Some(ErrorKind::InvalidInput) => "Mistake".into(),
        Some(ErrorKind::VersionConflict { version }) => {
            line["version"] = json!(version);
            "VersionConflict".into()
        }
        Some(kind) => format!("{kind:?}").split([' ', '(']).next().into(),
    };
    line
}

// The only thread blocks between commands, so pooled connections go stale unnoticed.
#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Failure> {
    tracing::subscriber::set_global_default(Warnings)?;
    let client = Client::builder(env::args().skip(1))
        .timeout(Duration::from_secs_f64(env::var("ADAPTER_TIMEOUT")?.parse()?))
        .with(env::var("WEIR_TOKEN").ok(), weir::ClientBuilder::token)
        .with(env::var("ADAPTER_CLUSTER").ok(), weir::ClientBuilder::cluster)
        .with(env::var("ADAPTER_TOKEN_FILE").ok(), |builder, path| {
            let running = Arc::default();
            builder.token_fn(move || token_from(path.clone(), Arc::clone(&running)))
        })
        .with(env::var("ADAPTER_MAX_CONNECTIONS").ok(), |builder, most| {
            builder.max_connections(most.parse().unwrap())
        })
        .with(env::var("ADAPTER_CA").ok(), |builder, path| {
            builder.root_certificates(fs::read(path).unwrap())
        })
        .with(env::var("ADAPTER_CERTIFICATE").ok(), |builder, path| {
            builder.client_certificate(fs::read(&path).unwrap(), fs::read(&path).unwrap())
        })
        .build()?;
    while let Some(line) = next_line() {
        match run(&client, &serde_json::from_str(&line)?).await {
            Ok(value) => println!("{}", json!({ "ok": value })),
            Err(failure) => println!("{}", report(&failure)),
        }
    }
    Ok(())
}
