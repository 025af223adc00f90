"""What was measured, as a table with goals and as a chart."""

import html
import math
import statistics


def median(values):
    return statistics.median(values)


def spread(values, unit="s", digits=2):
    return f"{median(values):.{digits}f}{unit and ' ' + unit} ({min(values):.{digits}f} to {max(values):.{digits}f})"


class Table:
    def __init__(self, rounds=1):
        """`rounds` is the number of rounds in the lists of the rows that are added next."""
        self.rows, self.bars, self.good, self.rounds = [], [], True, rounds

    def at_most(self, what, value, limit, shown=None):
        """A figure that must not be above its goal."""
        self.add(what, shown or f"{value:.2f}", f"at most {limit:g}", value <= limit)

    def compare(self, dividends, divisors):
        """Returns the median of the rounds' ratios, and their range as text. Both lists have the values of all rounds, in order."""
        def medians(values):
            size = len(values) // self.rounds
            return [median(values[n * size:(n + 1) * size]) for n in range(self.rounds)]

        ratios = [a / b for a, b in zip(medians(dividends), medians(divisors))]
        return median(ratios), f" ({min(ratios):.2f} to {max(ratios):.2f})" if self.rounds > 1 else ""

    def times(self, what, ours, theirs, least=0):
        """Adds the speedup over another tool, with both medians."""
        ratio, span = self.compare(theirs, ours)
        self.add(what, f"**{ratio:.1f}x**{span}: {spread(ours)}, {spread(theirs)}", f"at least {least:g}x" if least else "", ratio >= least)

    def ratio(self, what, ours, theirs, most=math.inf, unit="s"):
        """Adds the ratio of sdtd's time to a lower bound."""
        ratio, span = self.compare(ours, theirs)
        goal = "" if math.isinf(most) else f"at most {most:g}"
        self.add(what, f"**{ratio:.2f}**{span}: {spread(ours, unit)}, {spread(theirs, unit)}", goal, ratio <= most)

    def part(self, what, ours, theirs, most):
        """Adds sdtd's figure as a fraction 1/N of another tool's."""
        self.add(what, f"**1/{theirs / ours:.1f}**", f"at most 1/{1 / most:g}", ours <= theirs * most)

    def add(self, what, seen, goal, good):
        self.good &= good
        verdict = ("ok" if good else "MISSED") if goal else ""
        self.rows.append(f"| {what} | {seen} | {goal} | {verdict} |")

    def bar(self, group, name, values):
        self.bars.append((group, name, median(values)))

    def text(self):
        return "\n".join(["| what | seen: median (least to most) | goal | |", "|---|---|---|---|", *self.rows])

    def chart(self):
        """Draws bars on a logarithmic scale, since the figures differ by two orders of magnitude."""
        height, lines, group = 40, [], None
        least = min(seconds for *_, seconds in self.bars) / 2
        most = max(seconds for *_, seconds in self.bars)
        for of, name, seconds in self.bars:
            if of != group:
                group, height = of, height + 34
                lines.append(f'<text x="12" y="{height - 8}" font-weight="bold">{html.escape(of)}</text>')
            width = 480 * math.log(seconds / least) / math.log(most / least)
            colour = "#2b6cb0" if name.startswith("sdtd") else "#a0aec0"
            lines.append(f'<text x="150" y="{height + 13}" text-anchor="end">{html.escape(name)}</text>'
                         f'<rect x="158" y="{height}" width="{width:.0f}" height="18" fill="{colour}"/>'
                         f'<text x="{164 + width:.0f}" y="{height + 13}">{seconds:.2f} s</text>')
            height += 24
        return (f'<svg xmlns="http://www.w3.org/2000/svg" width="740" height="{height + 16}" font-family="sans-serif" '
                f'font-size="13"><rect width="100%" height="100%" fill="white"/>'
                f'<text x="12" y="24" font-size="15">Seconds, five hosts, on a logarithmic scale</text>{"".join(lines)}</svg>\n')
