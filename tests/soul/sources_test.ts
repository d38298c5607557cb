// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

/** Reads sources from real folders and Git repositories, and runs their test cases. */

import { deepStrictEqual, match, ok, strictEqual, throws } from "node:assert";
import { createHash } from "node:crypto";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { readFolders, tidyPath } from "../../cli/soul/folders.ts";
import { runCases, type TestOptions } from "../../cli/soul/run_cases.ts";
import { ROOT } from "../../scripts/tree.ts";
import { formatFinding } from "../../soulstack/destiny/finding.ts";
import { lint } from "../../soulstack/destiny/lint/lint.ts";
import { Secrets } from "../../soulstack/destiny/secrets.ts";
import type { Files } from "../../soulstack/destiny/source/sources.ts";
import { MANIFEST, member, playOrder, refused } from "../../soulstack/destiny/testing.ts";
import { openPrograms } from "../../soulstack/keeper/programs/programs.ts";
import { Git } from "../../soulstack/keeper/sources/git.ts";
import { hasProgram } from "../support/run_program.ts";
import { writeFiles } from "../support/write_files.ts";

const BYTES = Uint8Array.from({ length: 256 }, (_, index) => index);

const LARGE = "x".repeat((5 << 20) + 1);

const LINKS = {
  "files/site/linked": "../../shared",
  "files/absolute": "/etc/hostname",
  "files/outside": "../../outside.txt",
  "files/indirect": "site/linked/../../outside.txt",
  "files/git": "../.git/HEAD",
  "files/dangling": "nothing",
  "files/loop": "loop",
  "files/tree/up": "..",
};

function makeFolder(): { path: string } & Disposable {
  const path = Deno.makeTempDirSync();
  return { path, [Symbol.dispose]: () => Deno.removeSync(path, { recursive: true }) };
}

function writeRepository(root: string): void {
  writeFiles(root, {
    "../outside.txt": "private",
    "destiny.yml": "name: site\ninput: {file: {type: string}, tree: {type: string}}",
    "tasks/main.yml": `
- {module: core.file.copied, when: has(input.file), params: {path: /a, source: "\${ input.file }"}}
- {module: core.directory.copied, when: has(input.tree), params: {path: /b, source: "\${ input.tree }"}}`,
    "files/text.yml": "\ufeff${ not: {{ evaluated\r\n",
    "files/large": LARGE,
    "files/site/.htaccess": "a",
    "files/site/tests/destiny.yml": "b",
    "files/site/run": "c",
    "files/tree/x": "",
    "shared/d": "d",
    "_trial/service.yml": "not: a valid manifest",
  });
  Deno.writeFileSync(join(root, "files/binary"), BYTES);
  Deno.chmodSync(join(root, "files/site/run"), 0o755);
  for (const [path, target] of Object.entries(LINKS)) Deno.symlinkSync(target, join(root, path));
  const user = ["-c", "user.name=test", "-c", "user.email=test@example.org"];
  for (const args of [["init", "-b", "main"], ["add", "-f", "."], [...user, "commit", "-m", "x"]]) {
    const env = { GIT_CONFIG_GLOBAL: "/dev/null" };
    ok(new Deno.Command("git", { args, cwd: root, env }).outputSync().success);
  }
}

function checkCopies(files: Files, root: string): void {
  const { findings, destinies } = lint(files);
  deepStrictEqual(findings.map(formatFinding), []);
  const what = destinies.get(root);
  ok(what);
  const send = (input: Record<string, string>) => {
    const secrets = new Secrets(() => undefined);
    const order = { what, input, secrets, hosts: [member("a")], nowMs: 0, isDry: false };
    return playOrder(order).requests[0]?.tasks.map(({ module, params }) => [module, params]);
  };
  deepStrictEqual(send({ file: "files/text.yml" }), [
    ["core.file.present", { path: "/a", content: "\ufeff${ not: {{ evaluated\r\n" }],
  ]);
  const tree = {
    ".htaccess": "YQ==",
    "tests/destiny.yml": "Yg==",
    run: "Yw==",
    "linked/d": "ZA==",
  };
  deepStrictEqual(send({ file: "files/binary", tree: "files/site/" }), [
    ["core.file.present", { path: "/a", content_base64: BYTES.toBase64() }],
    ["core.directory.present", { path: "/b", files: tree, executables: ["run"] }],
  ]);
  const stream = `${createHash("sha256").update(LARGE).digest("hex")}:5242881`;
  deepStrictEqual(send({ file: "files/large" }), [["core.file.present", { path: "/a", stream }]]);
  const refusals = {
    "files/absolute": /out of the repository/,
    "files/outside": /out of the repository/,
    "files/indirect": /out of the repository/,
    "files/git": /".git" folder/,
    "files/dangling": /exist/,
    "files/loop": /form a loop/,
    "files/site": /use core.directory.copied/,
    "files/nothing": /it is missing/,
    "files/../shared/d": /below files\//,
    "tasks/main.yml": /below files\//,
  };
  for (const [file, reason] of Object.entries(refusals)) {
    match(refused(() => send({ file })), reason);
  }
  match(refused(() => send({ tree: "files/tree" })), /tree\/up": The symbolic links form a loop/);
}

Deno.test("files are copied alike from a folder and from Git, and never from outside", {
  ignore: !hasProgram("git"),
}, async () => {
  using folder = makeFolder();
  const root = tidyPath(join(folder.path, "site"));
  writeRepository(root);
  checkCopies(readFolders([root], []), root);
  const programs = await openPrograms();
  try {
    const [git, url] = [
      new Git(programs, { allow_local: true, timeout: 120_000 }),
      join(folder.path, "site"),
    ];
    checkCopies(await git.readFiles(url, await git.resolve(url, "main")), ".");
  } finally {
    await programs.close();
  }
});

function outputOf(path: string, options: Partial<TestOptions> = {}): string {
  let text = "";
  const code = runCases([path], { output: "text", ...options }, (more) => text += more);
  return `${text}exit ${code}`;
}

Deno.test("soulctl test runs the cases of scenarios, destinies, wrappers and migrations", () => {
  using folder = makeFolder();
  const applying = (name: string) => `name: ${name}\ntasks: [apply: {destiny: part}]`;
  const manifest = `${MANIFEST}destiny: [{name: part, ref: v1}]`;
  const passing = "assert: {task_present: [{module: core.noop.run}]}";
  writeFiles(folder.path, {
    "lib/part/destiny.yml": "name: part",
    "lib/part/tasks/main.yml": "[{module: core.noop.run, params: {}}]",
    "lib/part/tests/direct/case.yml": passing,
    "lib/part/tests/live/case.yml": "stand: {driver: docker}",
    "lib/part/_trial/service.yml": manifest,
    "lib/part/_trial/scenario/go/main.yml": applying("go"),
    "lib/part/_trial/scenario/go/tests/wrapped/case.yml": passing,
    "app/service.yml": manifest.replace("version: 1", "version: 2"),
    "app/migrations/001_to_002.yml":
      "{from_version: 1, to_version: 2, transform: [move: {from: state.a, to: state.b}]}",
    "app/migrations/001_to_002/tests/right.yml": "{state_before: {a: 1}, state_after: {b: 1}}",
    "app/migrations/001_to_002/tests/wrong.yml": "{state_before: {a: 1}, state_after: {b: 2}}",
    "app/scenario/go/main.yml": applying("go"),
    "app/scenario/go/tests/found/case.yml":
      `fixtures: {default_destiny_source: "file://../lib/{name}"}\n${passing}`,
    "app/scenario/broken/main.yml": applying("other"),
    "app/scenario/broken/tests/invalid/case.yml": passing,
  });
  const all = outputOf(folder.path);
  deepStrictEqual(
    all.matchAll(/^(ok|FAIL) .*\/tests\/(\w+)/gm).map(([, status, name]) => `${status} ${name}`)
      .toArray(),
    ["ok right", "FAIL wrong", "FAIL invalid", "ok found", "ok wrapped", "ok direct", "FAIL live"],
  );
  match(
    all,
    /wrong.yml:1:\d+: error case_failed: The state differs\n +state.b: expected 2, got 1\n/,
  );
  match(all, /passed: 4, failed: 3, skipped: 0\nexit 1$/);
  match(outputOf(join(folder.path, "lib"), { skipLive: true }), /failed: 0, skipped: 1\nexit 0$/);
  const [line = ""] = outputOf(join(folder.path, "lib"), { output: "json" }).split("\n");
  strictEqual(JSON.parse(line).status, "passed");
  throws(() => outputOf(join(folder.path, "lib/part/tasks")), /There is no test case/);
});

Deno.test("a case with which a real run would fail is counted apart", () => {
  const folder = Deno.makeTempDirSync();
  using _ = { [Symbol.dispose]: () => Deno.removeSync(folder, { recursive: true }) };
  cpSync(join(ROOT, "docs/examples/hello"), folder, { recursive: true });
  const file = join(folder, "scenario/create/tests/defaults/case.yml");
  Deno.writeTextFileSync(
    file,
    `fixtures:
  use_service_essence: true
  input: { root: /srv, title: ${"x".repeat(81)} }
  soulprint: { hostname: web, cpu: { count: 2 } }
assert: { state_changes: { root: /srv } }`,
  );
  match(
    outputOf(folder),
    /^WARN [^]*passed: 0, failed: 0, skipped: 0, a real run would fail: 1\nexit 0$/,
  );
});

Deno.test("the test case of the example service passes", () => {
  match(outputOf(join(ROOT, "docs/examples/hello"), { strict: true }), /passed: 1, failed: 0/);
});

Deno.test("the linter refuses to copy a file of more than 1 GiB", () => {
  using folder = makeFolder();
  writeFiles(folder.path, {
    "destiny.yml": "name: image",
    "tasks/main.yml": "[{module: core.file.copied, params: {path: /a, source: files/image}}]",
    "files/image": "",
  });
  const findingsAt = (size: number) => {
    Deno.truncateSync(join(folder.path, "files/image"), size);
    return lint(readFolders([folder.path], [])).findings.map(formatFinding).join();
  };
  strictEqual(findingsAt(2 ** 30), "");
  match(findingsAt(2 ** 30 + 1), /files\/image": It has 1073741825 bytes, and the limit is 1 GiB/);
});
