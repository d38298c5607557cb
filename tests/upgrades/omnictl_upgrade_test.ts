// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// The stock client upgrades a cluster by its template, and waits for the end.

import { match, ok, strictEqual } from "node:assert/strict";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { createResource } from "../support/server_process.ts";
import { CLUSTER, untilInventoried } from "../support/emulated_cluster.ts";
import { startUpgradeSite } from "../support/talos_site.ts";
import { buildGo } from "../support/go_program.ts";
import { hasProgram } from "../support/lab_server.ts";

const missing = hasProgram("go", "version") ? "" : " (skipped: go is not installed)";

Deno.test(`omnictl syncs a template with new versions and extensions${missing}`, {
  ignore: missing !== "",
}, async () => {
  await using cleanup = new AsyncDisposableStack();
  const home = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(home, { recursive: true }));
  const { server, state, machines: [machine] } = await startUpgradeSite(cleanup, 1);
  ok(machine);
  await buildGo("omnictl", `${home}/omnictl`);
  await untilInventoried(state, machine.uuid);
  const sync = async (talos: string, kubernetes: string, more = ""): Promise<void> => {
    await Deno.writeTextFile(
      `${home}/cluster.yaml`,
      `kind: Cluster
name: ${CLUSTER}
talos: {version: ${talos}}
kubernetes: {version: ${kubernetes}}
${more}
---
kind: ControlPlane
machines: [${machine.uuid}]
`,
    );
    for (const args of [["sync"], ["status", "--wait", "4m"]]) {
      const { code, stderr } = await new Deno.Command(`${home}/omnictl`, {
        args: ["cluster", "template", ...args, "-f", "cluster.yaml"],
        cwd: home,
        env: {
          OMNI_ENDPOINT: `http://127.0.0.1:${server.apiPort}`,
          OMNICONFIG: `${home}/config`,
          HOME: home,
        },
      }).output();
      strictEqual(code, 0, new TextDecoder().decode(stderr));
    }
  };
  await sync("v1.12.11", "v1.34.1");
  await createResource(state, ClusterMaintenance, CLUSTER, { controlPlaneWatch: "0s" });
  await sync("v1.13.9", "v1.35.0", "systemExtensions: [siderolabs/iscsi-tools]");
  strictEqual(machine.view().version, "v1.13.9");
  match(machine.installation?.schematicText ?? "", /iscsi-tools/);
  ok(machine.config?.includes("kubelet:v1.35.0"));
});
