//! Draws the samples as SVG, one panel for each meter. The horizontal axis is real time, so a burst is visible.

use super::usage::{MB, METERS, SoakSample};

const LEFT: f64 = 50.0;
const WIDTH: f64 = 1000.0;
/// The space above the panels, for the title and the names of the incidents.
const HEAD: f64 = 190.0;
const PANEL_HEIGHT: f64 = 160.0;
const PANEL_GAP: f64 = 60.0;
const NODE_COLOURS: [&str; 3] = ["#0072b2", "#e69f00", "#cc79a7"];

/// `marks` are the seconds and the names of the incidents.
pub fn draw(title: &str, samples: &[SoakSample], marks: &[(f64, String)]) -> String {
    let height = HEAD + METERS.len() as f64 * (PANEL_HEIGHT + PANEL_GAP);
    let seconds = samples.last().map_or(1.0, |last| last.seconds.max(1.0));
    let mut svg = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {} {height}' font-family='sans-serif' \
         font-size='12'>\n<rect width='100%' height='100%' fill='white'/>\n",
        WIDTH + 2.0 * LEFT
    );
    svg += &text(LEFT, 20.0, "font-size='16'", title);
    for (at, name) in marks {
        let (x, y) = (LEFT + WIDTH * at / seconds, HEAD - 25.0);
        svg += &line("#ccc", [(x, y), (x, height - PANEL_GAP)]);
        svg += &text(x, y, &format!("transform='rotate(-60 {x:.1} {y})'"), name);
    }
    for (number, meter) in METERS.iter().enumerate() {
        let highest = samples
            .iter()
            .map(|it| meter.highest(it))
            .fold(1.0, f64::max);
        let panel = SoakPanel {
            samples,
            seconds,
            top: HEAD + number as f64 * (PANEL_HEIGHT + PANEL_GAP),
            value_max: (highest / 20.0).ceil() * 20.0,
        };
        svg += &panel.axes(meter.title);
        let nodes = samples.first().map_or(0, |first| first.nodes.len());
        for (node, colour) in NODE_COLOURS.iter().enumerate().take(nodes) {
            let name = format!("node {}", node + 1);
            svg += &panel.curve(node, &name, colour, |it| (meter.read)(&it.nodes[node]));
        }
        if number == 0 {
            svg += &panel.curve(nodes, "live", "#009e73", |it| (it.live_bytes / MB) as f64);
            svg += &panel.curve(nodes + 1, "limit", "#555", |it| {
                (it.promised_bytes / MB) as f64
            });
        }
    }
    svg + "</svg>\n"
}

struct SoakPanel<'a> {
    samples: &'a [SoakSample],
    seconds: f64,
    top: f64,
    value_max: f64,
}

impl SoakPanel<'_> {
    fn x(&self, sample: &SoakSample) -> f64 {
        LEFT + WIDTH * sample.seconds / self.seconds
    }

    fn y(&self, value: f64) -> f64 {
        self.top + PANEL_HEIGHT * (1.0 - value / self.value_max).max(0.0)
    }

    fn axes(&self, title: &str) -> String {
        let mut svg = text(LEFT, self.top - 8.0, "font-weight='bold'", title);
        for quarter in 0..=4 {
            let value = self.value_max * f64::from(quarter) / 4.0;
            let y = self.y(value);
            svg += &line("#eee", [(LEFT, y), (LEFT + WIDTH, y)]);
            svg += &text(LEFT - 6.0, y + 4.0, "text-anchor='end'", &value.to_string());
        }
        for sample in self.samples.iter().step_by(self.samples.len() / 10 + 1) {
            let day = format!("day {}", sample.day);
            svg += &text(
                self.x(sample),
                self.y(0.0) + 16.0,
                "text-anchor='middle'",
                &day,
            );
        }
        svg
    }

    /// `place` is the position of its name in the legend.
    fn curve(
        &self,
        place: usize,
        name: &str,
        colour: &str,
        value: impl Fn(&SoakSample) -> f64,
    ) -> String {
        let points = self
            .samples
            .iter()
            .map(|it| (self.x(it), self.y(value(it))));
        let x = LEFT + 120.0 + 60.0 * place as f64;
        line(colour, points) + &text(x, self.top - 8.0, &format!("fill='{colour}'"), name)
    }
}

fn line(colour: &str, points: impl IntoIterator<Item = (f64, f64)>) -> String {
    let points = Vec::from_iter(points.into_iter().map(|(x, y)| format!("{x:.1},{y:.1}")));
    format!(
        "<polyline fill='none' stroke='{colour}' points='{}'/>\n",
        points.join(" ")
    )
}

fn text(x: f64, y: f64, attributes: &str, words: &str) -> String {
    format!("<text x='{x:.1}' y='{y:.1}' {attributes}>{words}</text>\n")
}
