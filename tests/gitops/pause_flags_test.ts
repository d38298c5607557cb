// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Runs the dry runs of a git source, and pauses and locks with a reason, through the real CLI.

import { deepEqual, doesNotMatch, equal, match } from "node:assert/strict";
import { GIT_PASSWORD } from "../../adapters/git/testing.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ConfigSecret } from "../../resources/config/config_secret.ts";
import { GitSource } from "../../resources/git_sources/git_source.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { machineClass } from "./definitions.ts";
import { startSourceSite } from "./git_source_site.ts";
import { runCtl } from "./site.ts";

Deno.test("the CLI plans a source, and reports the pause and the lock that it has set", async () => {
  await using site = await startSourceSite();
  await using cleanup = new AsyncDisposableStack();
  const directory = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const { server, git: { remote } } = site;
  const ctl = async (line: string, expected = 0): Promise<string> => {
    const { code, out, errors } = await runCtl(line.split(" "), "", {
      BATUTA_ENDPOINT: server.endpoint,
      OMNI_SERVICE_ACCOUNT_KEY: (await server.as("ann", "Admin")).serviceKey,
      XDG_CONFIG_HOME: directory,
    });
    equal(code, expected, out + errors);
    doesNotMatch(out + errors, new RegExp(GIT_PASSWORD));
    return out + errors;
  };
  await Deno.writeTextFile(`${directory}/ca`, remote.ca);
  await Deno.writeTextFile(`${directory}/password`, GIT_PASSWORD);
  const login = `--password-file ${directory}/password`;
  const create = `source create fleet ${remote.url} --git-ca ${directory}/ca ${login}`;
  match(await ctl(`${create} --path fleet --account gitops --dry-run`), /Would apply[^]*Dry run/);
  for (const type of [GitSource, ConfigSecret, Cluster]) deepEqual(server.state.snapshot(type), []);

  await site.add();
  await site.repository.commit({ "fleet/x.yaml": machineClass("x") });
  match(await ctl("source sync fleet --dry-run"), /Would apply[^]*\bx\b/);
  equal(site.metadataOf(MachineClass, "x"), undefined);

  const pause = "rollout pause source/fleet";
  match(await ctl(`${pause} --for 2h --reason sale`), /paused by ann until \S+: sale/);
  match(await ctl("source sync fleet --dry-run", 1), /GitSourceSuspended/);
  await site.client.suspend({ name: "fleet", suspended: true });
  match(await ctl(`${pause} --for 1h`), /paused by ann: sale[^]*lasts until you resume it/);

  await ctl("cluster lock a --reason audit");
  match(await ctl("cluster list"), /locked by ann: audit/);
});
