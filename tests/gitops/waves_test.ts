// SPDX-License-Identifier: AGPL-3.0-or-later

// @tier full

// Upgrades two clusters of emulated machines from a real git server, through the CLI.

import { deepEqual, equal, match } from "node:assert/strict";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { createRepository, GIT_PASSWORD, serveHttps } from "../../adapters/git/testing.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { GitSourceStatus } from "../../resources/git_sources/git_source_status.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { StagedUpgrade } from "../../resources/staged_upgrades/staged_upgrade.ts";
import { TALOS_VERSION } from "../support/server_process.ts";
import { startPipeline } from "./site.ts";

const NEW = "1.13.9";

Deno.test("a commit upgrades the canary, and the other cluster after it", async () => {
  await using cleanup = new AsyncDisposableStack();
  const talosVersions = [TALOS_VERSION, NEW].map((version) => ({
    version,
    kubernetes: ["1.34.1"],
  }));
  const site = await startPipeline(cleanup, { talosVersions });
  const { state, directory } = site.server;
  const machines = { a: site.plane, b: site.worker };
  const repository = cleanup.use(await createRepository());
  const { remote } = cleanup.use(await serveHttps(repository));
  const commit = (version: string) =>
    repository.commit(Object.fromEntries(
      Object.entries(machines).map(([name, { uuid }]) => [
        `${name}.yaml`,
        `kind: Cluster\nname: ${name}\ntalos: {version: v${version}}\nkubernetes: {version: v1.34.1}\n` +
        `---\nkind: ControlPlane\nmachines: [${uuid}]\n`,
      ]),
    ));
  const ctl = async (args: string, input?: string): Promise<string> => {
    const { code, out, errors } = await site.ctl(args, input);
    equal(code, 0, out + errors);
    return out;
  };
  await commit(TALOS_VERSION);
  await Deno.writeTextFile(`${directory}/git-ca.pem`, remote.ca);
  await ctl(
    `source create fleet ${remote.url} --account ci --git-ca ${directory}/git-ca.pem --password-file - ` +
      "--interval 5s --exclude charts --canary b --soak 0s",
    GIT_PASSWORD,
  );
  for (const id of "ab") {
    await putResource(state, ClusterMaintenance, { id, spec: { controlPlaneWatch: "0s" } });
    await site.until(`${id} is ready`, () => peekResource(state, ClusterStatus, id)?.spec.ready);
  }

  await commit(NEW);
  const [, name = ""] =
    /GitUpgradeInProgress: staged upgrade (\S+):/.exec(await ctl("source sync fleet")) ?? [];
  match(name, /^git\.fleet\./);
  await site.until("the canary is upgraded", () => machines.b.view().version === `v${NEW}`);
  equal(machines.a.view().version, `v${TALOS_VERSION}`);
  await site.until("the other one is upgraded", () => machines.a.view().version === `v${NEW}`);
  const status = () => peekResource(state, GitSourceStatus, "fleet")?.spec;
  await site.until("the source is in sync", () => status()?.code === "");
  deepEqual([status()?.drift, peekResource(state, StagedUpgrade, name)?.spec.message], [
    [],
    "2 of 2 clusters upgraded",
  ]);
});
