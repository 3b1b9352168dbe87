"""Adapts the manual, which is written to be read in the repository, to MkDocs."""

import logging
import os
import re
from pathlib import Path

log = logging.getLogger("mkdocs.hooks")

# Code is matched first, because a generic call such as Serde[T](client) looks like a link.
CODE_OR_LINK = re.compile(r"```.*?```|`[^`\n]*`|\]\(([^)#:]+)(#[^)]*)?\)", re.DOTALL)
CONTENTS = re.compile(r"<!-- contents -->\n(?:.+\n)*")
CODE_OR_COMMENT = re.compile(r"(```.*?```|`[^`\n]*`)|<!--.*?-->", re.DOTALL)


def on_config(config):
    """Makes the sidebar from the sections and links of the index. A link to a directory stands for its pages."""
    docs = Path(config.docs_dir)
    config.nav = [{"Overview": "README.md"}]
    for section in (docs / "README.md").read_text(encoding="utf-8").split("\n## ")[1:]:
        entries = []
        for title, path in re.findall(r"^- \[(.*?)\]\((.*?)\)", section, re.MULTILINE):
            pages = [page.relative_to(docs).as_posix() for page in pages_in(docs / path)]
            entries.append({title: pages or path})
        config.nav.append({section.partition("\n")[0]: entries})


def on_page_markdown(markdown, page, config, **_):
    """Removes what only the repository and the tests need, and redirects the links that leave the manual."""
    if page.file.src_uri == "README.md":
        markdown = front_page(Path(config.docs_dir).parent / "README.md")
    markdown = CONTENTS.sub("", markdown)  # the theme has its own
    markdown = CODE_OR_COMMENT.sub(lambda m: m[1] or "", markdown)
    source = Path(page.file.abs_src_path)
    return CODE_OR_LINK.sub(lambda m: f"]({link(source, m[1], config)}{m[2] or ''})" if m[1] else m[0], markdown)


def front_page(readme: Path) -> str:
    """Returns the repository's README with links from the manual's directory. The sidebar stands in for the index."""

    def rebase(match: re.Match[str]) -> str:
        if not match[1]:
            return match[0]
        path = match[1].removeprefix("docs/") if match[1].startswith("docs/") else "../" + match[1]
        return f"]({path}{match[2] or ''})"

    text = re.sub(r"(?m)^\[The manual\].*\n", "", readme.read_text(encoding="utf-8"))
    return CODE_OR_LINK.sub(rebase, text)


def on_page_content(html, **_):
    """Removes the backslash before a bar in the code of a table cell, as GitHub does."""
    return re.sub(r"<td\b.*?</td>", lambda m: m[0].replace("\\|", "|"), html)


def link(source, path, config):
    """Returns the address on the site for a relative link in the page source."""
    docs = Path(config.docs_dir).resolve()
    target = (source.parent / path).resolve()
    if target.is_relative_to(docs):
        pages = pages_in(target)
        return os.path.relpath(pages[0], source.parent.resolve()) if pages else path
    if not target.exists():
        log.warning("%s: the link to %s is broken", source, path)
    return config.extra["source"] + Path(os.path.relpath(target, docs.parent)).as_posix()


def pages_in(directory):
    return sorted(directory.glob("*.md"))
