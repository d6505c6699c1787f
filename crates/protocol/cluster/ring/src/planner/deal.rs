//! Distributes tokens around a circle, so that two of the same colour keep a minimum distance.
//!
//! A colour is a zone on the ring, or a node among its zone's tokens. A colour has a *spacing* of k if no k consecutive
//! tokens have it twice. There are two ways of dealing: [`scatter`] for colours that have room, and [`deal_in_rows`]
//! for crowded ones. After either one, [`space_out`] swaps tokens that are too close together.

use std::cmp::Reverse;

use super::shape::mix;

/// About how many columns a band of the table has. See [`deal_in_rows`].
const BAND_COLUMNS: usize = 16;

/// Returns a colour for each token, with the given `spacing` if that is possible. `counts` says how many tokens each
/// colour has. `seeds` make one order of colours differ from another. `force_rows` deals in rows even if all colours
/// have room.
pub fn deal(counts: &[usize], seeds: &[u64], spacing: usize, force_rows: bool) -> Vec<u16> {
    let spacing = spacing.min(counts.len());
    if spacing < 2 {
        return scatter(counts, seeds);
    }

    // A token bars its colour from 2 * spacing - 1 positions. If that leaves positions free, swaps are likely to help.
    let length: usize = counts.iter().sum();
    let largest = counts.iter().copied().max().unwrap_or(0);
    if !force_rows && largest * (2 * spacing - 1) < length {
        let mut circle = scatter(counts, seeds);
        if space_out(&mut circle, spacing) {
            return circle;
        }
    }

    let mut circle = deal_in_rows(counts, seeds, spacing);
    space_out(&mut circle, spacing);
    circle
}

/// Divides the circle into equal arcs for each colour, and puts one of the colour's tokens at a random position in
/// each. So colours follow each other in ever different orders, and the load of a node that dies goes to many others.
fn scatter(counts: &[usize], seeds: &[u64]) -> Vec<u16> {
    let mut tokens = Vec::new();
    for (colour, (&count, seed)) in counts.iter().zip(seeds).enumerate() {
        for arc in 0..count as u64 {
            let random = mix(seed ^ mix(arc));
            // The position is a fraction of the circle, in units of 2^-48.
            let position = ((arc << 48) + (random >> 16)) / count as u64;
            tokens.push((position, random, colour as u16));
        }
    }
    tokens.sort_unstable();
    tokens.into_iter().map(|(_, _, colour)| colour).collect()
}

/// Deals colours that have nearly every `spacing`-th token, and so have to keep their distance all around the circle.
///
/// The circle is seen as a table that is read column by column. Each column is `spacing` tokens high. Colours fill the
/// table row by row, and a colour that ends a row begins the next one in the first column (McNaughton's rule for
/// machines that share jobs). So no colour is twice in one column. In neighbouring columns it stands in the same row,
/// except where it wraps. This also leaves each colour columns without it, in which it can grow by a token while no
/// other token moves.
///
/// The table is split into narrow *bands*. Each band gets its part of every colour, so that all colours recur often.
fn deal_in_rows(counts: &[usize], seeds: &[u64], spacing: usize) -> Vec<u16> {
    let length: usize = counts.iter().sum();
    let columns = (length / spacing).max(1);
    let rows = length / columns;
    let mut counts = counts.to_vec();
    let leftovers = take_leftovers(&mut counts, length - columns * rows, columns);

    let mut order: Vec<usize> = (0..counts.len()).collect();
    order.sort_by_key(|colour| (Reverse(counts[*colour]), seeds[*colour]));
    let mut table = Table { columns, rows, order, dealt: vec![0; counts.len()], counts };

    let mut circle = Vec::with_capacity(length);
    let bands = (columns / BAND_COLUMNS).max(1);
    for band in 0..bands {
        let start = band * columns / bands;
        let end = (band + 1) * columns / bands;
        let cells = table.fill_band(start, end);
        let width = end - start;
        for column in 0..width {
            circle.extend(cells.iter().skip(column).step_by(width));
        }
    }

    for colour in leftovers {
        insert(&mut circle, colour, spacing);
    }
    circle
}

/// The table of [`deal_in_rows`] while its bands are filled.
struct Table {
    columns: usize,
    rows: usize,
    /// The colours, the most frequent first.
    order: Vec<usize>,
    /// By colour: its tokens in the whole table.
    counts: Vec<usize>,
    /// By colour: its tokens in the bands so far.
    dealt: Vec<usize>,
}

impl Table {
    /// Returns the colours of the columns `start..end`, row by row. Afterwards each colour has its share of the first
    /// `end` columns.
    fn fill_band(&mut self, start: usize, end: usize) -> Vec<u16> {
        // Rounds running sums and not single counts, so that what rounding takes from one colour goes to the next.
        let rounded_share = |tokens: usize| (2 * tokens * end + self.columns) / (2 * self.columns);
        let mut in_band = vec![0; self.counts.len()];
        let mut sum = 0;
        for &colour in &self.order {
            let next_sum = sum + self.counts[colour];
            in_band[colour] = (rounded_share(next_sum) - rounded_share(sum)).saturating_sub(self.dealt[colour]);
            sum = next_sum;
        }

        // Rounding may have given a colour one token too early. Then another colour has one less here, and gets it in
        // the next band.
        let capacity = (end - start) * self.rows;
        for _ in capacity..in_band.iter().sum() {
            let largest = self.order.iter().max_by_key(|colour| in_band[**colour]).expect("there is a colour");
            in_band[*largest] -= 1;
        }

        let mut cells = Vec::with_capacity(capacity);
        for &colour in &self.order {
            self.dealt[colour] += in_band[colour];
            cells.extend(std::iter::repeat_n(colour as u16, in_band[colour]));
        }
        cells
    }
}

/// Removes the `excess` tokens for which the table has no room, and returns their colours. It takes them from colours
/// with more tokens than columns first, and then from the rarest.
fn take_leftovers(counts: &mut [usize], excess: usize, columns: usize) -> Vec<u16> {
    let mut leftovers = Vec::with_capacity(excess);
    for _ in 0..excess {
        let colour = (0..counts.len())
            .filter(|colour| counts[*colour] > 0)
            .min_by_key(|colour| (counts[*colour] <= columns, counts[*colour], *colour))
            .expect("there are as many tokens as counted");
        counts[colour] -= 1;
        leftovers.push(colour as u16);
    }
    leftovers
}

/// Inserts a token where its colour is far enough away on both sides, or else at the end.
fn insert(circle: &mut Vec<u16>, colour: u16, spacing: usize) {
    let length = circle.len();
    let reach = (spacing - 1).min(length);
    let is_free = |index: &usize| (0..2 * reach).all(|step| circle[(index + length - reach + step) % length] != colour);
    // The tokens around it move apart by one, which never brings any too close together.
    let index = (0..length).rev().find(is_free).unwrap_or(length);
    circle.insert(index, colour);
}

/// Swaps tokens until all colours have the `spacing`. Returns whether it succeeded.
fn space_out(circle: &mut [u16], spacing: usize) -> bool {
    let length = circle.len();
    let reach = spacing.min(length) - 1;
    let mut all_spaced = true;
    for index in 0..length {
        let colour = circle[index];
        if !is_near(circle, colour, index, reach, index) {
            continue;
        }

        let can_swap = |&other: &usize| {
            circle[other] != colour
                && !is_near(circle, circle[other], index, reach, other)
                && !is_near(circle, colour, other, reach, index)
        };
        match (1..length).map(|step| (index + step) % length).find(can_swap) {
            Some(other) => circle.swap(index, other),
            None => all_spaced = false,
        }
    }
    all_spaced
}

/// Whether a token of `colour` is within `reach` of `index`. The token at `ignored` does not count.
fn is_near(circle: &[u16], colour: u16, index: usize, reach: usize, ignored: usize) -> bool {
    let length = circle.len();
    let has_colour = |other: usize| other != ignored && circle[other] == colour;
    (1..=reach).any(|step| has_colour((index + step) % length) || has_colour((index + length - step) % length))
}
