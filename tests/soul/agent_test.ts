// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { FromKeeperSchema } from "../../proto/gen/soul/keeper_pb.ts";
import { readEdges } from "../../scripts/module_graph.ts";
import { PERMISSIONS } from "../../cli/runtime_flags.js";
import { ROOT } from "../../scripts/tree.ts";
import { formatLine } from "../../soulstack/destiny/modules/wire.ts";
import { openFolder, task } from "../../soulstack/soul/testing.ts";

Deno.test("S34 S50: no import leads from the agent to expressions, templates or sources", async () => {
  const reached = (await readEdges(["cli/soul/soul.ts"], ROOT)).map(({ to }) => to);
  ok(reached.includes("soulstack/soul/modules/file.ts"));
  // It reads YAML for its own configuration.
  deepStrictEqual(
    reached.filter((file) =>
      /^lang\/(?!yaml\/|config\/)\w+\/|@bufbuild\/cel|^soulstack\/(?!soul\/|destiny\/modules\/)/
        .test(file)
    ),
    [],
  );
});

Deno.test("batuta soul apply cancels its run on a signal, and exits although stdin is open", async () => {
  using host = openFolder();
  const child = new Deno.Command(Deno.execPath(), {
    args: ["run", ...PERMISSIONS, "main.ts", "soul", "apply"],
    cwd: ROOT,
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  const input = child.stdin.getWriter();
  const tasks = [
    task("file.present", { path: host.at("f") }),
    task("cmd.shell", { cmd: `kill ${child.pid}; sleep 600` }),
    task("file.absent", { path: host.at("f") }),
  ];
  await input.write(
    new TextEncoder().encode(
      formatLine(FromKeeperSchema, { payload: { case: "applyRequest", value: { tasks } } }),
    ),
  );
  match(
    await child.stdout.text(),
    /^.*soulprint_report.*\n.*_CHANGED.*\n(.*TASK_STATUS_CANCELLED.*\n){2}.*RUN_STATUS_CANCELLED.*\n$/,
  );
  strictEqual((await child.status).code, 1);
  await input.close();
  strictEqual(await host.sh("ls"), "f");
});
