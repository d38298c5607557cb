// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual, throws } from "node:assert/strict";
import { join } from "node:path";
import { parse } from "yaml";
import { VERSION } from "../../lib/base/version.ts";
import { chooseNotes } from "../rehearse_release.ts";
import { listFiles, ROOT } from "../tree.ts";
import { withAbsoluteLinks } from "./changelog.ts";
import { listBundledPackages } from "./sbom.ts";
import { withSourceUrl } from "./source_url.ts";

function read(file: string): string {
  return Deno.readTextFileSync(join(ROOT, file));
}

Deno.test("the manifests and the changelog have the program's version", () => {
  const chart = parse(read("deploy/helm/batuta/Chart.yaml"));
  const versions = {
    deno: JSON.parse(read("deno.json")).version,
    npm: JSON.parse(read("package.json")).version,
    chart: chart.version,
    chartApplication: chart.appVersion,
    compose: /batuta:([\d.]+)/.exec(read("deploy/compose/compose.yaml"))?.[1],
    changelog: /^## (\d\S*)/m.exec(read("CHANGELOG.md"))?.[1],
  };
  for (const [name, version] of Object.entries(versions)) strictEqual(version, VERSION, name);
});

Deno.test("the npm package contains every file that its scripts import", () => {
  const files: string[] = JSON.parse(read("package.json")).files;
  const isPacked = (path: string): boolean =>
    files.some((entry) => entry.endsWith("/") ? path.startsWith(entry) : path === entry);
  const imported = files.filter((file) => /^scripts\/.*\.ts$/.test(file)).flatMap((file) =>
    [...read(file).matchAll(/ from "(\.[^"]+)"/g)].map(([, path = ""]) => join("scripts", path))
  );
  ok(imported.length > 0);
  deepStrictEqual(imported.filter((path) => !isPacked(path)), []);
});

Deno.test("listBundledPackages() lists the packages in a bundle, and no other dependency", async () => {
  const packages = await listBundledPackages("scripts/release/oci.ts", []);
  const imported: string = JSON.parse(read("deno.json")).imports["modern-tar"];
  deepStrictEqual(packages.map(({ purl }) => purl), [imported.replace("npm:", "pkg:npm/")]);
  ok(packages[0]?.licenses?.[0]?.expression);
});

Deno.test("withSourceUrl() sets the URL for the build, and restores the file afterward", async () => {
  const file = await Deno.makeTempFile({ suffix: ".ts" });
  try {
    await Deno.writeTextFile(file, read("lib/base/version.ts"));
    throws(() => withSourceUrl(file, "example.org/batuta"), /must begin with "https/);
    {
      using _ = withSourceUrl(file, 'https://example.org/$&"');
      strictEqual((await import(file)).SOURCE_URL, 'https://example.org/$&"');
    }
    strictEqual(await Deno.readTextFile(file), read("lib/base/version.ts"));
  } finally {
    await Deno.remove(file);
  }
});

Deno.test("a tag publishes only the notes of its own version", () => {
  const changelog = (next: string): string =>
    `# Changelog\n\n## Unreleased\n${next}\n## ${VERSION} (2030-02-03)\n\n### New\n\n## 0.0.1\nOld`;
  strictEqual(chooseNotes(changelog(""), `v${VERSION}`), "### New");
  strictEqual(chooseNotes(changelog("Next"), undefined), "Next");
  throws(() => chooseNotes(changelog("Next"), `v${VERSION}`), /has text under "## Unreleased"/);
  throws(() => chooseNotes(changelog(""), "v0.0.1"), /is not that of version/);
  strictEqual(
    withAbsoluteLinks("[a](docs/a.md#b) [c](https://c.example)", "https://git.example/v1/"),
    "[a](https://git.example/v1/docs/a.md#b) [c](https://c.example)",
  );
});

Deno.test("the workflows pin every action by its commit", () => {
  const uses = listFiles(join(ROOT, ".github/workflows"))
    .flatMap((name) => read(`.github/workflows/${name}`).match(/(?<=uses: )[^.].*/g) ?? []);
  ok(uses.length > 0);
  deepStrictEqual(uses.filter((action) => !/@[\da-f]{40} # v[\d.]+$/.test(action)), []);
});
