"""Writes the documents of a release: the manual as Markdown and as a searchable book, the licences and the signers.

    python3 node/packaging/manual.py NEW_DIRECTORY

It needs mdBook. The index, node/docs/README.md, is also the book's table of contents.

In the repository, pages lie beside the code that they describe. A release has them in one directory, where a reader
finds the RECOVERY.md that a message cites. So links are rewritten: settings and pictures are copied along, and a link
to source code becomes its path.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
INDEX = ROOT / "node/docs/README.md"
# Code comes first, so that brackets in it are left alone.
CODE_OR_LINK = re.compile(
    r"```.*?```|`[^`]*`|\[(?P<text>[^\[\]]*)\]\((?P<path>[^)#:\s]+)(?P<anchor>#[^)]*)?\)", re.DOTALL
)
PICTURE = re.compile(r'(?<=<img src=")[^"]+')
ENTRY = re.compile(r"- \[(?P<title>[^]]+)\]\((?P<path>[^)#]+\.md)\)")
# Files that a reader needs without having the source.
ATTACHED = {".conf", ".json", ".png", ".svg", ".toml", ".yaml", ".yml"}
THEME_NOTICE = """\
The theme of this book is part of mdBook (https://github.com/rust-lang/mdBook), under the Mozilla Public License 2.0
(https://mozilla.org/MPL/2.0/). Its bundled scripts, icons and fonts carry their own notices.
"""


def name_of(page: Path) -> str:
    """Returns the name of a page in the release. A README is named after its directory."""
    if page == ROOT / "README.md":
        return "OVERVIEW.md"
    return f"{page.parent.name.upper()}.md" if page.name == "README.md" and page != INDEX else page.name


def contents() -> tuple[list[Path], str]:
    """Returns the pages that the index lists, and mdBook's SUMMARY.md for them."""
    pages = [INDEX]
    summary = ["[The manual](README.md)"]
    for line in INDEX.read_text("utf-8").splitlines():
        if line.startswith("## "):
            summary.append(f"\n{line[1:]}\n")
        elif entry := ENTRY.match(line):
            pages.append((INDEX.parent / entry["path"]).resolve())
            summary.append(f"- [{entry['title']}]({name_of(pages[-1])})")
    if unlisted := set(INDEX.parent.glob("*.md")) - set(pages):
        sys.exit(f"error: {INDEX} does not list {min(unlisted)}")
    if len({name_of(page) for page in pages}) < len(pages):
        sys.exit(f"error: {INDEX} lists two pages of one name")
    return pages, "\n".join(summary) + "\n"


def attach(file: Path, output: Path) -> str:
    """Copies a file of the repository into the release, and returns its link there."""
    link = "files" / file.relative_to(ROOT)
    (output / link).parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(file, output / link)
    return link.as_posix()


def relinked(page: Path, pages: list[Path], output: Path) -> str:
    """Returns the text of a page with links that work in the release."""

    def link(found: re.Match[str]) -> str:
        if found["path"] is None:
            return found[0]
        target = (page.parent / found["path"]).resolve(strict=True)
        if target in pages:
            return f"[{found['text']}]({name_of(target)}{found['anchor'] or ''})"
        if target.suffix in ATTACHED:
            return f"[{found['text']}]({attach(target, output)})"
        return f"{found['text']} (in the source: `{target.relative_to(ROOT)}`)"

    text = CODE_OR_LINK.sub(link, page.read_text("utf-8"))
    return PICTURE.sub(lambda found: attach((page.parent / found[0]).resolve(), output), text)


def render(output: Path, summary: str) -> None:
    """Renders the pages of a directory into its `html`."""
    with tempfile.TemporaryDirectory() as book:
        source = shutil.copytree(output, Path(book, "src"))
        for page in source.glob("*.md"):
            # mdBook renames the index, but not the links to it.
            title, rest = page.read_text("utf-8").replace("](README.md", "](index.md").split("\n", 1)
            # With its name on the page, a search finds what a message cites.
            page.write_text(f"{title}\n\n<small>{page.name}</small>\n{rest}", "utf-8")
        (source / "SUMMARY.md").write_text(summary, "utf-8")
        shutil.copy(HERE / "book.toml", book)
        built = subprocess.run(["mdbook", "build", book, "--dest-dir", output / "html"], capture_output=True, text=True)
        # A warning means lost text, such as a <placeholder> that was taken for HTML.
        if built.returncode != 0 or "WARN" in built.stderr:
            sys.exit(f"{built.stderr}error: mdBook has failed or warned")
    (output / "html/NOTICE.txt").write_text(THEME_NOTICE, "utf-8")


def main() -> None:
    if len(sys.argv) != 2 or sys.argv[1].startswith("-") or Path(sys.argv[1]).exists():
        sys.exit("usage: manual.py NEW_DIRECTORY")
    if not shutil.which("mdbook"):
        sys.exit("error: the manual needs mdBook 0.5 on the PATH; see https://rust-lang.github.io/mdBook")
    pages, summary = contents()
    output = Path(sys.argv[1]).resolve()
    output.mkdir(parents=True)
    for page in pages:
        (output / name_of(page)).write_text(relinked(page, pages, output), "utf-8")
    render(output, summary)
    for file in [ROOT / "LICENSE-MIT", ROOT / "LICENSE-APACHE", HERE / "NOTICES.txt"]:
        shutil.copyfile(file, output / file.name)
    (output / "signers").mkdir()
    for signer in (HERE / "signers").glob("*.py"):
        Path(shutil.copyfile(signer, output / "signers" / signer.name)).chmod(0o755)


if __name__ == "__main__":
    main()
