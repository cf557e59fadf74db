#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
#
# metrics.py: what is counted has a line in metaring(7), in the same words as /metrics; alerts and
# dashboard use nothing else; and each alert has its section in docs/monitoring.md.
"""usage: metrics.py --write    makes the list of metrics of metaring(7) anew
       lint.py metrics       checks"""

import json
import pathlib
import re
import sys

from tree import read_tree

ROOT = pathlib.Path(__file__).resolve().parents[2]
PAGE = 'man/metaring.7'
ALERTS = 'docs/monitoring.md'
RULES = 'packaging/monitoring/metaring.rules.yml'
DASHBOARD = 'packaging/monitoring/metaring-dashboard.json'
GENERATED = '.\\" From the sources: tests/lint/metrics.py --write\n'
# A name with its help right behind it, which may be of several literals.
_METRIC = re.compile(r'"((?:metaring|process)_[a-z0-9_]+)",\s*((?:"(?:[^"\\]|\\.)*"\s*)+)')
_USED = re.compile(r'\b(?:metaring|process)_[a-z0-9_]+')
_UNIT = re.compile(r'_(seconds|bytes|total|info)$')


def metrics_of(files):
    """{name: help} of all that the programs say."""
    found = {}
    for file in files:
        if file.suffix == '.cc' and file.path.startswith(('kvnode/', 'fusefs/')):
            for name, literals in _METRIC.findall(file.text):
                found[name] = ''.join(re.findall(r'"((?:[^"\\]|\\.)*)"', literals))
    return found


def wrapped(text):
    """Lines of mdoc(7), each sentence beginning one."""
    for sentence in re.split(r'(?<=\.)\s+(?=[A-Z0-9])', text):
        while len(sentence) > 80:
            space = sentence.rindex(' ', 0, 81)
            yield sentence[:space]
            sentence = sentence[space + 1:]
        yield sentence


def with_metrics(page, metrics):
    """The text of the page with its list of metrics made anew."""
    head, _, rest = page.partition(GENERATED)
    lines = ['.Bl -tag -width Ds']
    for name, text in sorted(metrics.items()):
        lines += [f'.It Li {name}', *wrapped(text)]
    return head + GENERATED + '\n'.join(lines) + '\n.El\n' + rest[rest.index('.Sh '):]


def check_page(page, metrics):
    if with_metrics(page.text, metrics) != page.text:
        yield page.find('metrics', 'Metrics: not as the sources have them: metrics.py --write')


def check_names(page, metrics):
    """https://prometheus.io/docs/practices/naming/, as far as it can be seen."""
    for name, text in metrics.items():
        if 'bytes' in name and not _UNIT.search(name) and not name.endswith('_in_flight'):
            yield page.find('metrics', f'{name}: the unit stands last')
        if not text.endswith('.'):
            yield page.find('metrics', f'{name}: its help is no sentence')


def check_use(file, expressions, metrics):
    for used in sorted({name for text in expressions for name in _USED.findall(text)}):
        base = re.sub(r'_(bucket|count|sum)$', '', used)
        if used not in metrics and base not in metrics:
            yield file.find('metrics', f'there is no {used}')


def check_alerts(rules, page):
    alerts = re.findall(r'^ *- alert: (\w+)$', rules.text, re.M)
    section = page.text.partition('\n## Alerts\n')[2].partition('\n## ')[0]
    explained = re.findall(r'^### (.*)$', section, re.M)
    for alert in alerts:
        if alert not in explained:
            yield page.find('metrics', f'Alerts: {alert} is missing')
    for alert in explained:
        if alert not in alerts:
            yield page.find('metrics', f'Alerts: there is no {alert}')


def check(files):
    by_path = {file.path: file for file in files}
    if PAGE not in by_path:
        return
    page, rules, dashboard = (by_path[path] for path in (PAGE, RULES, DASHBOARD))
    metrics = metrics_of(files)
    yield from check_page(page, metrics)
    yield from check_names(page, metrics)
    yield from check_alerts(rules, by_path[ALERTS])
    yield from check_use(rules, re.findall(r'expr: (?:>-\n)?((?:.|\n)*?)\n +for:', rules.text),
                         metrics)
    panels = json.loads(dashboard.text)['panels']
    yield from check_use(dashboard, [target['expr'] for panel in panels
                                     for target in panel['targets']], metrics)


def main(arguments):
    if arguments != ['--write']:
        sys.exit(__doc__)
    path = ROOT / PAGE
    path.write_text(with_metrics(path.read_text(), metrics_of(read_tree(ROOT))))


if __name__ == '__main__':
    main(sys.argv[1:])
