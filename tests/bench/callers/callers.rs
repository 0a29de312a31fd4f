//! For each line "CALLERS MILLISECONDS BYTES", produces single events and prints their number.

use std::time::{Duration, Instant};
use std::{env, io};

async fn produce_until(client: weir::Client, end: Instant, size: usize) -> u64 {
    let data = "x".repeat(size);
    let mut count = 0;
    while Instant::now() < end {
        client.produce("/callers", &data).await.unwrap();
        count += 1;
    }
    count
}

#[tokio::main]
async fn main() {
    let client = weir::Client::new(env::args().skip(1)).unwrap();
    for line in io::stdin().lines().map(Result::unwrap) {
        let numbers: Vec<usize> = line.split(' ').map(|word| word.parse().unwrap()).collect();
        let end = Instant::now() + Duration::from_millis(numbers[1] as u64);
        let mut callers = tokio::task::JoinSet::new();
        for _ in 0..numbers[0] {
            callers.spawn(produce_until(client.clone(), end, numbers[2]));
        }
        println!("{}", callers.join_all().await.iter().sum::<u64>());
    }
}
