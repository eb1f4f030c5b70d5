//! Prints random bytes of aws-lc, which each handshake of rustls needs. The trace has what it prints.

pub fn main() {
    let mut key = [0; 32];
    aws_lc_rs::rand::fill(&mut key).unwrap();

    assert_ne!(key, [0; 32]);
    println!("{key:02x?}");
}
