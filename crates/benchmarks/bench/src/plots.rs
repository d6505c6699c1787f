//! Draws SVG plots: throughput and latency, latency by quantile, and latency over time.

use std::{fs, ops::Range, path::Path};

use anyhow::{Context, Result, anyhow};
use dynamo_load_generator::quantile_ms;
use hdrhistogram::Histogram;
use plotters::{
    coord::{
        Shift,
        combinators::LogCoord,
        ranged1d::{Ranged, ValueFormatter},
        types::RangedCoordf64,
    },
    prelude::*,
};

use crate::{medians::medians, rows::Row};

const SIZE: (u32, u32) = (900, 560);
/// The size of one plot among several.
const PANEL: (u32, u32) = (560, 400);
const TITLE: (&str, u32) = ("sans-serif", 20);
const TEXT: (&str, u32) = ("sans-serif", 14);
/// These colours can also be told apart by people who do not see red or green (Okabe and Ito).
const COLOURS: [RGBColor; 8] = [
    RGBColor(0, 114, 178),
    RGBColor(213, 94, 0),
    RGBColor(0, 158, 115),
    RGBColor(204, 121, 167),
    RGBColor(230, 159, 0),
    RGBColor(86, 180, 233),
    RGBColor(0, 0, 0),
    RGBColor(120, 120, 120),
];
/// The number of the colour black.
pub const BLACK_CURVE: usize = 6;
/// The points of a curve are marked if it has fewer than this.
const MARKED_POINTS: usize = 10;
/// The number of points on a quantile curve.
const STEPS: u32 = 200;

/// A curve of a plot.
#[derive(Debug, Clone)]
pub struct Curve {
    /// The name in the legend.
    pub name: String,
    /// The points as (x, y), from left to right.
    pub points: Vec<(f64, f64)>,
    /// The number of the colour.
    pub colour: usize,
    /// For published numbers, to tell them from measured ones.
    pub dashed: bool,
}

/// The title, the axes and the legend of a plot.
#[derive(Debug, Clone)]
pub struct Frame<'a> {
    /// The title above the plot.
    pub title: &'a str,
    /// The name of the horizontal axis.
    pub x_label: &'a str,
    /// The name of the vertical axis.
    pub y_label: &'a str,
    /// Where the legend hides no curve.
    pub legend: SeriesLabelPosition,
}

/// Draws one plot for each value size and mix, with one curve for each store. The curve goes from few clients to many,
/// and shows operations a second and the 99th percentile.
///
/// # Errors
/// The file can't be written.
pub fn throughput(path: &Path, rows: &[Row]) -> Result<()> {
    // A store has the same colour in all plots: its index here.
    let mut stores: Vec<String> = Vec::new();
    let mut plots: Vec<(String, Vec<Curve>)> = Vec::new();
    for median in medians(rows) {
        let row = &median.row;
        let name = row.label().to_string();
        let title = format!("{} B, {} % reads", row.value_bytes, row.read_percent);
        let colour = position_or_push(&mut stores, |store| *store == name, || name.clone());
        let plot = position_or_push(&mut plots, |plot| plot.0 == title, || (title.clone(), Vec::new()));
        let curves = &mut plots[plot].1;
        let empty = || Curve { name: name.clone(), points: Vec::new(), colour, dashed: false };
        let curve = position_or_push(curves, |curve| curve.name == name, empty);
        curves[curve].points.push((row.ops_per_s, row.p99_ms));
    }
    if plots.is_empty() {
        plots.push(("nothing".to_owned(), Vec::new()));
    }

    let columns = 2.min(plots.len());
    let lines = plots.len().div_ceil(columns);
    let size = if columns == 1 { SIZE } else { (PANEL.0 * columns as u32, PANEL.1 * lines as u32) };
    save(path, "Throughput against latency", size, |area| {
        for (part, (title, curves)) in area.split_evenly((lines, columns)).iter().zip(&plots) {
            // No store is both fast and slow to answer, so this corner is free.
            let legend = SeriesLabelPosition::UpperRight;
            let frame = Frame { title, x_label: "operations a second", y_label: "p99, ms", legend };
            let axis: RangedCoordf64 = (0.0..1.05 * x_max(curves)).into();
            chart(
                part,
                frame,
                (axis, logarithmic_axis(curves)),
                curves,
                (|x| format!("{x:.0}"), |ms| format!("{ms}")),
            )?;
        }
        Ok(())
    })
}

/// The position of an element in the list. It is appended if it is missing.
fn position_or_push<T>(list: &mut Vec<T>, matches: impl Fn(&T) -> bool, new: impl FnOnce() -> T) -> usize {
    list.iter().position(matches).unwrap_or_else(|| {
        list.push(new());
        list.len() - 1
    })
}

/// Draws one curve for each histogram. It ends at the highest quantile for which there are enough requests.
///
/// # Errors
/// The file can't be written.
pub fn quantiles(path: &Path, title: &str, histograms: &[(String, Histogram<u64>)]) -> Result<()> {
    let curve = |(colour, (name, histogram)): (usize, &(String, Histogram<u64>))| Curve {
        name: name.clone(),
        points: nines(histogram),
        colour,
        dashed: false,
    };
    let curves: Vec<Curve> = histograms.iter().enumerate().map(curve).collect();
    let frame = Frame { title, x_label: "quantile", y_label: "latency, ms", legend: SeriesLabelPosition::UpperLeft };
    logarithmic(path, frame, x_max(&curves), &curves, quantile_name)
}

/// Draws a plot with a logarithmic vertical axis. The horizontal axis goes from 0 to `x_end`.
///
/// # Errors
/// The file can't be written.
pub fn logarithmic(
    path: &Path,
    frame: Frame<'_>,
    x_end: f64,
    curves: &[Curve],
    x_tick: impl Fn(f64) -> String,
) -> Result<()> {
    let axis: RangedCoordf64 = (0.0..x_end).into();
    draw(path, frame, (axis, logarithmic_axis(curves)), curves, (x_tick, |ms| format!("{ms}")))
}

/// Draws a plot with a linear vertical axis from 0 to `y_end`. The horizontal axis goes from 0 to `x_end`.
///
/// # Errors
/// The file can't be written.
pub fn linear(
    path: &Path,
    frame: Frame<'_>,
    (x_end, y_end): (f64, f64),
    curves: &[Curve],
    x_tick: impl Fn(f64) -> String,
) -> Result<()> {
    let x_axis: RangedCoordf64 = (0.0..x_end).into();
    let y_axis: RangedCoordf64 = (0.0..y_end).into();
    draw(path, frame, (x_axis, y_axis), curves, (x_tick, |number| format!("{number}")))
}

/// The highest horizontal value of all curves.
pub fn x_max(curves: &[Curve]) -> f64 {
    curves.iter().flat_map(|curve| &curve.points).map(|point| point.0).fold(1.0, f64::max)
}

/// The label for a number of nines: 1 is 90 %, 2 is 99 %, 3 is 99.9 %. Values in between have none.
pub fn quantile_name(nines: f64) -> String {
    let percent = 100.0 - 100.0 * 10f64.powf(-nines);
    let digits = (nines - 2.0).max(0.0) as usize;
    if nines.fract() == 0.0 { format!("{percent:.digits$} %") } else { String::new() }
}

/// The latencies by the number of nines in the quantile: 99 % is at 2, and 99.9 % at 3.
pub fn nines(histogram: &Histogram<u64>) -> Vec<(f64, f64)> {
    if histogram.is_empty() {
        return Vec::new();
    }
    let most = (histogram.len() as f64).log10();
    let at = |step: u32| most * f64::from(step) / f64::from(STEPS);
    (0..=STEPS).map(at).map(|nines| (nines, quantile_ms(histogram, 1.0 - 10f64.powf(-nines)))).collect()
}

/// A logarithmic axis for all points.
fn logarithmic_axis(curves: &[Curve]) -> LogCoord<f64> {
    decades(curves.iter().flat_map(|curve| &curve.points).map(|point| point.1)).log_scale().into()
}

/// The decades that contain all values.
fn decades(values: impl Iterator<Item = f64>) -> Range<f64> {
    let values: Vec<f64> = values.filter(|value| *value > 0.0).collect();
    let least = values.iter().copied().fold(f64::INFINITY, f64::min);
    let most = values.iter().copied().fold(0.0, f64::max);
    if values.is_empty() {
        return 0.1..10.0;
    }
    let from = 10f64.powf(least.log10().floor());
    let to = 10f64.powf(most.log10().ceil());
    if from < to { from..to } else { from..to * 10.0 }
}

fn draw<Y>(
    path: &Path,
    frame: Frame<'_>,
    axes: (RangedCoordf64, Y),
    curves: &[Curve],
    tick_labels: (impl Fn(f64) -> String, impl Fn(f64) -> String),
) -> Result<()>
where
    Y: Ranged<ValueType = f64> + ValueFormatter<f64>,
{
    save(path, frame.title, SIZE, |area| chart(area, frame.clone(), axes, curves, tick_labels))
}

fn save(
    path: &Path,
    title: &str,
    size: (u32, u32),
    draw: impl FnOnce(&DrawingArea<SVGBackend<'_>, Shift>) -> Drawn,
) -> Result<()> {
    let mut svg = String::new();
    {
        let area = SVGBackend::with_string(&mut svg, size).into_drawing_area();
        let drawn = area.fill(&WHITE).map_err(Into::into).and_then(|()| draw(&area));
        drawn.and_then(|()| Ok(area.present()?)).map_err(|error| anyhow!("the plot {title:?}: {error}"))?;
    }
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder)?;
    }
    fs::write(path, svg).with_context(|| format!("{} can't be written", path.display()))
}

type Drawn = Result<(), Box<dyn std::error::Error>>;

fn chart<Y>(
    area: &DrawingArea<SVGBackend<'_>, Shift>,
    frame: Frame<'_>,
    axes: (RangedCoordf64, Y),
    curves: &[Curve],
    (x_tick, y_tick): (impl Fn(f64) -> String, impl Fn(f64) -> String),
) -> Drawn
where
    Y: Ranged<ValueType = f64> + ValueFormatter<f64>,
{
    let mut chart = ChartBuilder::on(area)
        .caption(frame.title, TITLE)
        .margin(12)
        .x_label_area_size(44)
        .y_label_area_size(64)
        .build_cartesian_2d(axes.0, axes.1)?;
    chart
        .configure_mesh()
        .x_desc(frame.x_label)
        .y_desc(frame.y_label)
        .label_style(TEXT)
        .light_line_style(WHITE)
        .x_label_formatter(&|x| x_tick(*x))
        .y_label_formatter(&|y| y_tick(*y))
        .draw()?;

    for curve in curves {
        let colour = COLOURS[curve.colour % COLOURS.len()];
        let points = || curve.points.iter().copied();
        let line = if curve.dashed {
            chart.draw_series(DashedLineSeries::new(points(), 6, 5, colour.stroke_width(1)))?
        } else {
            chart.draw_series(LineSeries::new(points(), colour.stroke_width(2)))?
        };
        let width = if curve.dashed { 1 } else { 3 };
        line.label(&curve.name)
            .legend(move |(x, y)| PathElement::new([(x, y), (x + 16, y)], colour.stroke_width(width)));
        if curve.points.len() < MARKED_POINTS {
            chart.draw_series(points().map(|point| Circle::new(point, 4, colour.filled())))?;
        }
    }

    chart
        .configure_series_labels()
        .position(frame.legend)
        .background_style(WHITE.mix(0.85))
        .border_style(BLACK)
        .label_font(TEXT)
        .draw()?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use dynamo_load_generator::latencies;

    use super::*;
    use crate::medians::tests::rows;

    #[test]
    fn plots_are_drawn_and_name_what_is_in_them() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("plots/throughput.svg");
        throughput(&path, &rows()).unwrap();
        let svg = fs::read_to_string(&path).unwrap();
        for part in
            ["<svg", "dynamo fsync", "1024 B, 50 % reads", "cassandra periodic", "operations a second", "p99, ms"]
        {
            assert!(svg.contains(part), "{part} is not in it");
        }
        let mut histogram = latencies();
        for us in 1..=10_000 {
            histogram.record(us).unwrap();
        }
        quantiles(&path, "Latency", &[("dynamo at 80 %".to_owned(), histogram)]).unwrap();
        let svg = fs::read_to_string(&path).unwrap();
        for part in ["dynamo at 80 %", "99 %", "99.9 %", "latency, ms"] {
            assert!(svg.contains(part), "{part} is not in it");
        }
    }

    #[test]
    fn nothing_to_draw_is_an_empty_plot_and_no_panic() {
        let path = tempfile::tempdir().unwrap().path().join("empty.svg");
        throughput(&path, &[]).unwrap();
        quantiles(&path, "Latency", &[("nobody".to_owned(), latencies())]).unwrap();
    }

    #[test]
    fn a_curve_ends_where_its_requests_say_nothing_more() {
        let mut histogram = latencies();
        for ms in 1..=1000 {
            histogram.record(ms * 1000).unwrap();
        }
        let points = nines(&histogram);
        let (last, slowest) = points[points.len() - 1];
        assert!((last - 3.0).abs() < 1e-9 && slowest >= 998.0, "{last} {slowest}");
        assert_eq!(points[0].0, 0.0);
        assert_eq!([0.0, 1.0, 2.0, 2.5, 5.0].map(quantile_name), ["0 %", "90 %", "99 %", "", "99.999 %"]);
        assert_eq!((decades([0.5, 20.0].into_iter()), decades([10.0].into_iter())), (0.1..100.0, 10.0..100.0));
    }
}
