// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Follows the pages on the Keeper, against `batuta keeper lab`. @module */

import { dirname, join } from "node:path";
import { listMissingPrograms } from "../../lab/services/services.ts";
import { type Ending, openShell } from "../support/manual_shell.ts";
import { followExample, translate } from "./follow_page.ts";

Deno.test("the pages on the Keeper show its real output (needs PostgreSQL, Redis and Git)", {
  ignore: listMissingPrograms().length > 0,
}, async (t) => {
  await using cleanup = new AsyncDisposableStack();
  // PostgreSQL may run as another user, who cannot enter the shell's own temporary directory.
  const lab = (await openShell("", cleanup)).start("env -u TMPDIR batuta keeper lab");
  const [, credentials = ""] = await lab.expect(/export SOULCTL_CONFIG=(\S+)\n/);
  const shell = await openShell("", cleanup, { SOULCTL_CONFIG: credentials });
  const [repository, root] = [join(dirname(credentials), "notice"), join(shell.home, "hosts")];
  await shell.run(
    "the removal of the lab's own demo",
    `soulctl incarnation destroy demo --allow-destroy; soulctl service deregister notice
    git -C ${repository} tag v1.0.0`,
  );
  const names = translate({
    "git@git.example.org:ops/notice.git": repository,
    "/srv/notice": root,
    ".example.org": ".lab.test",
  });
  const follow = (page: string, part: string, ending: Ending = "success"): Promise<boolean> =>
    t.step(
      `${page}: ${part}`,
      () => followExample(shell, `docs/soul-stack/${page}.md`, part, { names, ending }),
    );

  await follow("using-keeper", "service register");
  await follow("using-keeper", "text=Hello");
  await follow("hosts-and-runs", "souls list");
  await follow("commands-and-schedules", "exec --coven");
  await follow("commands-and-schedules", "schedule create");
  await follow("using-keeper", "role create");

  const notice = join(root, "web-3.lab.test", "notice.txt");
  await Deno.writeTextFile(notice, "Edited\n");
  await follow("drift", "check-drift demo", "failure");
  await follow("drift", "converge --wait");

  await Deno.remove(notice);
  await Deno.mkdir(notice);
  const converge = "soulctl incarnation run demo converge -i text=Hello --wait";
  await shell.run("a run that a directory blocks", converge, "failure");
  await Deno.remove(notice);
  await follow("using-keeper", "rerun-last");
});
