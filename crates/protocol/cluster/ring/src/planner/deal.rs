//! Distributes tokens around a circle, so that two of the same colour keep a minimum distance.
//!
//! A colour is a zone on the ring, or a node among its zone's tokens. There are two ways of dealing. After either one,
//! [`space_out`] swaps tokens that are too close together.

use super::shape::mix;

/// The width of a table, in columns. Each table has its part of every colour.
const COLUMNS: usize = 16;

/// Returns a colour for each token. `counts` says how many tokens each colour has. No two tokens of a colour are within
/// `apart` tokens, if that is possible. `seeds` make one order of colours differ from another. `rows` puts colours in
/// rows even where they are few.
pub fn deal(counts: &[usize], seeds: &[u64], apart: usize, rows: bool) -> Vec<u16> {
    let length: usize = counts.iter().sum();
    let apart = apart.min(counts.len());
    let most = counts.iter().copied().max().unwrap_or(0);
    let mut dealt = scattered(counts, seeds);
    if apart < 2 || !rows && most * (2 * apart - 1) < length && space_out(&mut dealt, apart) {
        return dealt;
    }
    dealt = table(counts, seeds, apart);
    space_out(&mut dealt, apart);
    dealt
}

/// Divides the circle into equal stretches for each colour, and puts one of the colour's tokens at a random place in
/// each. So colours follow each other in ever different orders, and the load of a node that dies goes to many others.
fn scattered(counts: &[usize], seeds: &[u64]) -> Vec<u16> {
    let mut places: Vec<(u64, u64, u16)> = Vec::new();
    for (colour, (count, seed)) in counts.iter().zip(seeds).enumerate() {
        for token in 0..*count as u64 {
            let chance = mix(seed ^ mix(token));
            // The place as a fraction of the circle, in units of 2^-48.
            let place = ((token << 48) + (chance >> 16)) / *count as u64;
            places.push((place, chance, colour as u16));
        }
    }
    places.sort_unstable();
    places.into_iter().map(|(_, _, colour)| colour).collect()
}

/// Deals colours that have nearly every `apart`-th token, and so have to keep their distance all around the circle.
///
/// The circle is seen as a table that is read column by column. Each column is `apart` tokens high. Colours fill the
/// table row by row, and a colour that ends a row begins the next one in the first column (McNaughton's rule for
/// machines that share jobs). So no colour is twice in one column. In neighbouring columns it stands in the same row,
/// except where it wraps. This also leaves each colour columns without it, in which it can grow by a token while no
/// other token moves.
///
/// The circle is split into many narrow tables, each with its part of every colour, so that all colours recur often.
fn table(counts: &[usize], seeds: &[u64], apart: usize) -> Vec<u16> {
    let length: usize = counts.iter().sum();
    let columns = (length / apart).max(1);
    let rows = length / columns;
    let mut counts = counts.to_vec();
    let spare = spare(&mut counts, length - columns * rows, columns);
    let mut order: Vec<usize> = (0..counts.len()).collect();
    order.sort_by_key(|colour| (std::cmp::Reverse(counts[*colour]), seeds[*colour]));
    let mut dealt = Vec::with_capacity(length);
    let narrow = (columns / COLUMNS).max(1);
    let mut given = vec![0; counts.len()];
    for part in 0..narrow {
        let edge = |part: usize| part * columns / narrow;
        let from = edge(part);
        let to = edge(part + 1);
        let here = in_part(&order, &counts, &given, (to, columns), (to - from) * rows);
        let mut filling = Vec::with_capacity((to - from) * rows);
        for colour in &order {
            given[*colour] += here[*colour];
            filling.extend(std::iter::repeat_n(*colour as u16, here[*colour]));
        }
        for column in 0..to - from {
            dealt.extend(filling.iter().skip(column).step_by(to - from));
        }
    }
    for colour in spare {
        insert(&mut dealt, colour, apart);
    }
    dealt
}

/// How many tokens of each colour go into one part of the table, which has room for `room` tokens. After this part the
/// colours have their shares of the first `to` columns. `given` tokens of each colour are in the parts before it.
fn in_part(
    order: &[usize],
    counts: &[usize],
    given: &[usize],
    (to, columns): (usize, usize),
    room: usize,
) -> Vec<usize> {
    // The sum over all colours before this one, as far as a column. What rounding takes from one colour goes to the
    // next.
    let upto = |sum: usize| (2 * sum * to + columns) / (2 * columns);
    let mut sum = 0;
    let mut here = vec![0; counts.len()];
    for colour in order {
        let next = sum + counts[*colour];
        here[*colour] = (upto(next) - upto(sum)).saturating_sub(given[*colour]);
        sum = next;
    }
    // Rounding may have given a colour one token too early. Then another colour has one less here, and gets it in the
    // next part.
    for _ in room..here.iter().sum() {
        let most = order.iter().max_by_key(|colour| here[**colour]).expect("somebody has tokens");
        here[*most] -= 1;
    }
    here
}

/// Takes out the tokens for which the table has no room. They belong to colours with more than one token in each
/// column, then to the rarest.
fn spare(counts: &mut [usize], spare: usize, columns: usize) -> Vec<u16> {
    (0..spare)
        .map(|_| {
            let owning = (0..counts.len()).filter(|colour| counts[*colour] > 0);
            let colour = owning.min_by_key(|colour| (counts[*colour] <= columns, counts[*colour], *colour));
            let colour = colour.expect("there are as many tokens as counted");
            counts[colour] -= 1;
            colour as u16
        })
        .collect()
}

/// Inserts a token at a place where its colour is far enough away on both sides, or else at the end.
fn insert(dealt: &mut Vec<u16>, colour: u16, apart: usize) {
    let length = dealt.len();
    let reach = (apart - 1).min(length);
    let free = |at: usize| (0..2 * reach).all(|step| dealt[(at + length - reach + step) % length] != colour);
    // The tokens around it move apart by one, which never brings any too close together.
    let at = (0..length).rev().find(|at| free(*at)).unwrap_or(length);
    dealt.insert(at, colour);
}

/// Swaps tokens until no two of a colour are within `apart`. Returns whether that was reached.
pub fn space_out(dealt: &mut [u16], apart: usize) -> bool {
    let length = dealt.len();
    let reach = apart.min(length) - 1;
    let near = |dealt: &[u16], at: usize, other: usize, colour: u16| {
        (1..=reach).any(|step| {
            let ahead = (at + step) % length;
            let behind = (at + length - step) % length;
            (ahead != other && dealt[ahead] == colour) || (behind != other && dealt[behind] == colour)
        })
    };
    let mut spaced = true;
    for at in 0..length {
        let colour = dealt[at];
        if !near(dealt, at, at, colour) {
            continue;
        }
        let fits = |other: &usize| {
            let theirs = dealt[*other];
            theirs != colour && !near(dealt, at, *other, theirs) && !near(dealt, *other, at, colour)
        };
        // Two tokens that are within reach of each other are still too close after a swap, and this check sees that.
        let partner = (1..length).map(|step| (at + step) % length).find(fits);
        match partner {
            Some(other) => dealt.swap(at, other),
            None => spaced = false,
        }
    }
    spaced
}
