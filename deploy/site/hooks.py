# SPDX-License-Identifier: Apache-2.0
"""Makes MkDocs read the manual's Markdown as GitHub does, checks the navigation, and writes the index for the search.

A warning fails the build, which is strict.
"""

import html
import json
import logging
import posixpath
import re
from pathlib import Path
from typing import Any

log = logging.getLogger('mkdocs.hooks')
LIST_MARK = re.compile(r'(?:[-*]|\d+\.) +')
HEADING = re.compile(r'<h[1-6] id="([^"]*)">(.*?)</h[1-6]>', re.S)
NOT_SEARCHED = 'docs/reference/c/index.md', 'docs/reference/c/names.md'  # they only repeat the names
FOR_DEVELOPERS = 'broker/', 'client/', 'deploy/', 'proto/', 'tests/'
sections: list[dict[str, Any]] = []


def anchor(heading: str, separator: str) -> str:
    return re.sub(r'[^\w -]', '', heading.lower()).replace(' ', separator)


def on_config(config: Any) -> None:
    config.mdx_configs['toc'] = {'slugify': anchor, 'permalink': '#'}
    config.theme.static_templates.clear()
    config.theme.static_templates.add('search.html')
    config.theme.dirs[1:] = []  # MkDocs' own templates have a sitemap, with the date of the build


def on_nav(nav: Any, files: Any, **_: Any) -> None:
    listed = {page.file.src_uri for page in nav.pages}
    for file in files.documentation_pages():
        if file.src_uri not in listed:
            log.warning('%s is not in the navigation: add it to deploy/site/mkdocs.yml', file.src_uri)


def with_wide_lists(prose: str) -> str:
    """Python-Markdown needs four spaces for each level of a list, and an empty line before a list."""
    out: list[str] = []
    columns: list[int] = []  # where the text of each open item begins
    ends_block = False  # the last item has further paragraphs, which would swallow the next one
    for line in prose.split('\n'):
        text = line.lstrip(' ')
        indent, depth = len(line) - len(text), len(columns)
        while text and columns and indent < columns[-1]:
            columns.pop()
        extra = indent - (columns[-1] if columns else 0)
        mark = LIST_MARK.match(text) if extra < 4 else None
        follows_text = bool(out and out[-1])
        if mark and follows_text and (depth == 0 and text.startswith(('-', '*', '1.')) or ends_block):
            out.append('')
        if text and (mark or not follows_text):
            ends_block = bool(columns) and not mark
        out.append(' ' * (4 * len(columns) + extra) + text if text else '')
        if mark:
            columns.append(indent + mark.end())
    return '\n'.join(out)


def with_plain_escapes(line: str) -> str:
    """Python-Markdown would show the backslash before < and $, and before a | in a table's code."""
    parts = re.split(r'(`[^`]*`)', line)
    parts[0::2] = [part.replace('\\<', '&lt;').replace('\\$', '$') for part in parts[0::2]]
    if line.startswith('|'):
        parts[1::2] = [part.replace('\\|', '|') for part in parts[1::2]]
    return ''.join(parts)


def on_page_markdown(markdown: str, page: Any, files: Any, **_: Any) -> str:
    def exists(name: str) -> bool:
        folder = posixpath.dirname(page.file.src_uri)
        return bool(files.get_file_from_path(posixpath.normpath(posixpath.join(folder, name))))

    def convert(prose: str) -> str:
        """A site does not list folders. So a link to one leads to its README, whose table links to the files."""
        prose = re.sub(r'(?<=\]\()[^)#\s]+(?=\))',
                       lambda link: f'{link[0]}/README.md' if exists(f'{link[0]}/README.md') else link[0], prose)
        prose = re.sub(r'(?m)(?<=^\| )`([\w.-]+)`',
                       lambda name: f'[{name[0]}]({name[1]})' if exists(name[1]) else name[0], prose)
        return with_wide_lists('\n'.join(map(with_plain_escapes, prose.split('\n'))))

    parts = re.split(r'(^```.*?^```)', markdown, flags=re.M | re.S)
    parts[0::2] = map(convert, parts[0::2])
    return ''.join(parts)


def text_of(markup: str) -> str:
    markup = re.sub(r'<!--.*?-->|<a class="headerlink".*?</a>', '', markup, flags=re.S)
    return ' '.join(html.unescape(re.sub(r'<[^>]*>', '', markup)).split())


def on_page_content(content: str, page: Any, **_: Any) -> None:
    if page.file.src_uri in NOT_SEARCHED:
        return
    parts = HEADING.split(content)
    for name, title, body in zip(parts[1::3], parts[2::3], parts[3::3]):
        sections.append({'url': f'{page.url}#{name}', 'page': text_of(parts[2]), 'title': text_of(title),
                         'text': text_of(body), 'forDevelopers': page.file.src_uri.startswith(FOR_DEVELOPERS)})


def on_post_build(config: Any) -> None:
    """The index is a script, because a page that is opened as a file may not fetch other files."""
    index = json.dumps(sorted(sections, key=lambda section: section['url']), indent=0)
    Path(config.site_dir, 'sections.js').write_text(f'window.sections = {index};\n', encoding='utf-8')
