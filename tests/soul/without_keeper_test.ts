// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Tests what `soulctl apply` does in place of a Keeper. Both hosts are this machine. @module */

import { doesNotMatch, match, strictEqual } from "node:assert/strict";
import { join } from "node:path";
import { ROOT } from "../../scripts/tree.ts";
import { noop, scenario } from "../../soulstack/destiny/testing.ts";
import { runProgram } from "../../soulstack/soul/host/programs.ts";
import { openFolder } from "../../soulstack/soul/testing.ts";
import { failEachTask, tasksIn } from "../hosts/failing_tasks.ts";
import { BATUTA } from "../support/program.ts";
import { writeFiles } from "../support/write_files.ts";

type Folder = ReturnType<typeof openFolder>;

function apply(folder: Folder, expected: number, words: string): Promise<string> {
  return soulctl(folder, expected, `apply ${words}`);
}

async function soulctl({ at }: Folder, expected: number, words: string): Promise<string> {
  writeFiles(at("."), { hosts: "[lb]\na\n[web]\nb\n[all:vars]\nansible_connection=local\n" });
  const { code, stdout, stderr } = await runProgram(
    [...BATUTA, "soulctl", ...words.split(" ").toSpliced(1, 0, "-I", "hosts")],
    { cwd: at("."), env: { ...Deno.env.toObject(), XDG_STATE_HOME: at("state") } },
  );
  strictEqual(code, expected, stdout + stderr);
  return stdout + stderr;
}

function write(path: string, content: string, keys = ""): string {
  return `{module: core.file.present, params: {path: "${path}", content: "${content}"}, ${keys}}`;
}

Deno.test("core.vault tasks read the file of secrets, and generate nothing", async () => {
  using folder = openFolder();
  const path = "secret/services/app/db";
  writeFiles(
    folder.at("app"),
    scenario([
      `{on: keeper, module: core.vault.kv-present, params: {targets: [{path: ${path}}]}}`,
      `{on: keeper, module: core.vault.kv-read, register: db, params: {path: ${path}}}`,
      "{module: core.debug.print, params: {read: '${ register.db.data.password }'}}",
      write(folder.at("out"), "${ register.db.data.password }", "on: [web]"),
    ]),
  );
  writeFiles(folder.at("."), { secrets: `${path}: {password: marked-4711}` });
  match(await apply(folder, 1, "app go"), /no secret ".*db#password".* --secrets/);
  doesNotMatch(await apply(folder, 0, "app go --secrets secrets"), /marked/);
  strictEqual(await folder.sh("cat out; ! grep -r marked state"), "marked-4711");
});

Deno.test("core.file.read brings a file to another host, and masks its content", async () => {
  using folder = openFolder();
  writeFiles(folder.at("."), { key: "marked-4711\n" });
  writeFiles(
    folder.at("app"),
    scenario([
      `{on: [web], module: core.file.read, register: key, params: {path: "${folder.at("key")}"}}`,
      "{on: [web], module: core.debug.print, params: {read: '${ register.key }'}}",
      write(folder.at("out"), "${ register.key.content }", "on: [web], delegate_to: a"),
    ]),
  );
  doesNotMatch(await apply(folder, 0, "app go"), /marked|bWFya2Vk/);
  await folder.sh("cmp key out");
});

Deno.test("a host that is left out keeps its facts and its journal entries", async () => {
  using folder = openFolder();
  const restart = `{cmd: 'test ! -e busy && touch restarted', cwd: "${folder.at(".")}"}`;
  writeFiles(
    folder.at("app"),
    scenario([
      write(folder.at("lb"), "${ soulprint.hosts.map(h, h.hostname).join(' ') }", "on: [lb]"),
      write(folder.at("web"), "new", "on: [web], register: conf"),
      `{name: restart, module: core.cmd.shell, params: ${restart}, on: [web], onchanges: [conf],
      failed_when: register.self.exit_code != 0}`,
      noop("last", "on: [lb]"),
    ]),
  );
  await folder.sh("touch busy");
  await apply(folder, 1, "app go --batch-size 1");
  await folder.sh("rm busy");
  await apply(folder, 3, "app go --limit a --check");
  match(await apply(folder, 0, "app go --limit a"), /journal.json" has open work:\n.*"restart"/);
  match(await apply(folder, 3, "app go --check"), /restart\n[^]*pending since/);
  await apply(folder, 0, "app go --batch-size 1");
  await folder.sh("test -e restarted");
  await apply(folder, 0, "app go --check");
});

Deno.test("the example notice converges after each task has failed once", async () => {
  using folder = openFolder();
  const inputs = { create: `root=${folder.at("out")}`, converge: "text=Hi -i pause_seconds=1" };
  for (const [name, input] of Object.entries(inputs)) {
    const run = (code: number, source: string) =>
      apply(folder, code, `${source} ${name} --state notice.json -i ${input}`);
    const tasks = tasksIn("notice", `scenario/${name}/main.yml`);
    await failEachTask("notice", tasks, (source) => run(1, source));
    await run(0, join(ROOT, "docs/examples/notice"));
  }
  strictEqual(await folder.sh("cat out/a/notice.txt out/b/notice.txt"), "Hi\nHi");
});

Deno.test("a private journal is closed for the host of one inventory", async () => {
  using folder = openFolder();
  const failing = "{module: core.cmd.shell, params: {cmd: ':'}, failed_when: true, serial: 1}";
  writeFiles(folder.at("app"), scenario([failing]));
  const soulctl = async (words: string) => {
    const env = { ...Deno.env.toObject(), XDG_STATE_HOME: folder.at("state") };
    const { stdout, stderr } = await runProgram([...BATUTA, "soulctl", ...words.split(" ")], {
      cwd: folder.at("."),
      env,
    });
    return stdout + stderr;
  };
  for (const site of ["staging", "production"]) {
    writeFiles(folder.at("."), { [site]: `a ansible_connection=local ansible_host=${site}.test` });
    await soulctl(`apply app go -I ${site}`);
  }
  match(await soulctl("journal close --folder app --host a"), /names several machines/);
  match(await soulctl("journal close --folder app --host a -I staging"), /Nothing was run/);
  const { items } = JSON.parse(await soulctl("journal list --folder app -o json"));
  strictEqual(items.length, 1);
  match(items[0].inventory, /production$/);
});

Deno.test("a rolling command takes unfinished hosts first, and stops if they fail again", async () => {
  using folder = openFolder();
  const roll = async (code: number, words: string) => {
    const printed = await soulctl(folder, code, `ssh --batch-size ${words}`);
    return printed.match(/(?<=^(?:changed|failed) +)\w/gm)?.join("");
  };
  strictEqual(await roll(1, `1 mkdir ${folder.at("once")}`), "ab");
  strictEqual(await roll(1, "2 false"), "b");
  strictEqual(await roll(0, "1 true"), "ba");
  strictEqual(await roll(1, "1 false"), "a");
  strictEqual(await roll(0, "1 true"), "ab");

  const failure =
    "{module: core.cmd.shell, params: {cmd: 'true'}, failed_when: true, on: [web], serial: 1}";
  writeFiles(folder.at("app"), scenario([failure]));
  await apply(folder, 1, "app go");
  strictEqual(await roll(0, "1 true"), "ba");
});

Deno.test("converge keeps the input of the state file, which holds no secret input", async () => {
  using folder = openFolder();
  const run = (code: number, words: string) =>
    apply(folder, code, `${join(ROOT, "docs/examples/hello")} ${words} --state site.json`);
  const readPage = () => folder.sh("cat site/public/index.html");
  await run(0, `create -i root=${folder.at("site")} -i title=Shop -i password=MARKED-12345`);
  doesNotMatch(await folder.sh("cat site.json"), /MARKED/);
  match(await run(2, "converge"), /password has no stored value .*give it again/);
  await run(0, "converge -i password=MARKED-12345");
  match(await readPage(), /Shop/);
  await run(0, "converge --reset title,password");
  match(await readPage(), /Hello/);
  await run(0, "converge --check");
});
