"""Deletes the Go tests that call a cloud, and the declarations that no other test reaches.

That saves most of the time that the suite takes to compile. `build.sh` runs this in the root of
Kubernetes' source. Names are matched as text, which keeps too much rather than too little; what it
wrongly deleted would not compile.
"""

import functools
import re
from dataclasses import dataclass, field
from pathlib import Path

KUBERNETES = "k8s.io/kubernetes/"
SUITE = f"{KUBERNETES}test/e2e"
PRUNED = (
    f"{KUBERNETES}test/",
    f"{KUBERNETES}pkg/",
    f"{KUBERNETES}plugin/",
    "k8s.io/apiextensions-apiserver/test/",
    "k8s.io/apiserver/pkg/endpoints/discovery",
    "k8s.io/apiserver/pkg/registry/",
)
# Of the tests that are not on the conformance list, those of these packages stay.
GROUPS = "apimachinery apps auth common kubectl network node scheduling storage"
WIDER = {f"{SUITE}/{group}" for group in GROUPS.split()}
CLOUD = re.compile(r"\b(gce|gcecloud|compute|aws|ec2|googleapi|scale)\.[A-Z]")
# A test directly below its `Describe`.
TEST = re.compile(r"^\tginkgo\.It\(.*?^\t}\)\n", re.M | re.S)
COMMENT_OR_LITERAL = re.compile(
    r'//.*|/\*[\s\S]*?\*/|`[^`]*`|"(?:\\.|[^"\\\n])*"|\'(?:\\.|[^\'\\\n])+\''
)
# Where a name begins that is not a field or a method.
START = r"(?<!\w)(?<![^.]\.)"


@dataclass
class Declaration:
    package: str
    imports: dict[str, str]
    text: str
    code: str  # the text without comments and literals
    kept: bool = False

    @functools.cached_property
    def names(self) -> list[str]:
        """A method has the name of its type, so it stays and goes with that."""
        if method := re.match(r"\s*func \((?:\w+ )?\*?(\w+)\)", self.code):
            return [method[1]]
        if re.match(r"\s*\w+ \(", self.code):
            return re.findall(r"^\t(\w+)", self.code, re.M)
        return self.code.replace("(", " ").split()[1:2]

    def is_test(self) -> bool:
        is_wider = self.package in WIDER and self.names == ["_"] and not CLOUD.search(self.code)
        return is_wider or ".ConformanceIt(" in self.text

    def references(self) -> set[tuple[str, str]]:
        """Pairs of package and name."""
        own = {(self.package, name) for name in re.findall(START + r"[A-Za-z]\w*", self.code)}
        qualified = re.findall(START + r"(\w+)\.(\w+)", self.code)
        return own | {(self.imports[one], name) for one, name in qualified if one in self.imports}


@dataclass
class File:
    path: Path
    head: str = ""
    # Packages by their alias; for one that is imported for its effects, that is `_` and its path.
    imports: dict[str, str] = field(default_factory=dict)
    declarations: list[Declaration] = field(default_factory=list)

    def write(self) -> None:
        kept = [one for one in self.declarations if one.kept]
        used = set(re.findall(START + r"(\w+)\.[A-Z]", "".join(one.code for one in kept)))
        imports = [
            f'import {"_" if alias[0] == "_" else alias} "{package}"\n'
            for alias, package in self.imports.items()
            if alias[0] == "_" or alias in used
        ]
        self.path.write_text(self.head + "".join(imports) + "".join(one.text for one in kept))


def sources(package: str) -> list[Path]:
    is_own = package.startswith(KUBERNETES)
    folder = Path(package.removeprefix(KUBERNETES)) if is_own else Path("vendor", package)
    return sorted(folder.glob("*.go"))


@functools.cache
def name_of(package: str) -> str:
    for path in sources(package):
        name: str = re.findall(r"^package (\w+)", path.read_text(), re.M)[0]
        if name != "main" and not name.endswith("_test"):
            return name
    return package.split("/")[-1]


def blank(match: re.Match[str]) -> str:
    return re.sub(".", " ", match[0]) if match[0][0] == "/" else "0" * len(match[0])


def parse(package: str, path: Path) -> File:
    file, text, start = File(path), path.read_text(), 0
    if path == Path("test/e2e/network/service.go"):
        text = TEST.sub(lambda test: "" if CLOUD.search(test[0]) else test[0], text)
    code = COMMENT_OR_LITERAL.sub(blank, text)
    for end in re.finditer(r"^(?=(func|type|var|const|import) )|\Z", code, re.M):
        part, bare, start = text[start : end.start()], code[start : end.start()], end.start()
        if not file.head:
            file.head = part
        elif bare.startswith("import"):
            for alias, other in re.findall(r'^(?:import|\t) ?([\w.]*) ?"(.*?)"', part, re.M):
                file.imports[f"_{other}" if alias == "_" else alias or name_of(other)] = other
        else:
            file.declarations.append(Declaration(package, file.imports, part, bare))
    return file


def load(package: str, packages: dict[str, list[File]]) -> list[Declaration]:
    """Adds a package to `packages`. Returns its declarations that stay in any case."""
    if package in packages or not package.startswith(PRUNED) or "/pkg/api" in package:
        return []
    files = packages[package] = []
    for path in sources(package):
        if path.name.endswith("_test.go") and path != Path("test/e2e/e2e_test.go"):
            path.unlink()
        else:
            files.append(parse(package, path))
    roots = []
    for file in files:
        for alias, other in file.imports.items():
            if alias[0] == "_":
                roots += load(other, packages)
        for one in file.declarations:
            if one.names == ["init"] or one.is_test() or package == SUITE:
                roots.append(one)
    return roots


def main() -> None:
    packages: dict[str, list[File]] = {}
    reached = load(SUITE, packages)
    while reached:
        declaration = reached.pop()
        if declaration.kept:
            continue
        declaration.kept = True
        references = declaration.references()
        for package in {package for package, _ in references}:
            reached += load(package, packages)
            reached += [
                one
                for file in packages.get(package, [])
                for one in file.declarations
                if not one.kept and any((package, name) in references for name in one.names)
            ]
    for files in packages.values():
        for file in files:
            file.write()


if __name__ == "__main__":
    main()
