// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// An outage that a health check sees does not block its own fix, in virtual time.

import { deepStrictEqual } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ConfigRollback } from "../../../resources/config/config_rollback.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { CLUSTER, setOf } from "../world/world.ts";
import { startCluster } from "../world/cluster.ts";
import { MINUTE_MS } from "../world/site.ts";

const PATCHES = {
  label: (mark: string) => `machine: {nodeLabels: {mark-${mark}: "${mark}"}}`,
  sysctl: (mark: string) => `machine: {sysctls: {fs.aio-max-nr: "${mark}"}}`,
};

for (const [kind, patchOf] of Object.entries(PATCHES)) {
  for (const outage of ["503", "timeout"]) {
    Deno.test(`a ${kind} rolls out during a ${outage} that began after the last rollout`, async () => {
      await using site = await startCluster({
        workers: 2,
      });
      let answer = "200";
      const getFromService = () =>
        answer === "timeout"
          ? Promise.reject(new CodedError("deadlineExceeded", "No answer"))
          : Promise.resolve({ status: Number(answer), text: "", isFromApiServer: false });
      await site.stopServer();
      site.wrapPorts = (ports) => ({
        ...ports,
        kubernetes: { ...ports.kubernetes, getFromService },
      });
      await site.user.edit(Cluster, CLUSTER, {}, {
        [SETTINGS.healthChecks.key]: "{name: shop, service: shop/web:80}",
      });
      const rollOut = async (mark: string): Promise<void> => {
        await site.user.patch(mark, patchOf(mark), { [LABEL_MACHINE_SET]: setOf(false) });
        const isDone = () =>
          site.workers.every(({ config }) => config?.text.includes(`"${mark}"`)) &&
          site.list(MachineSetSlots).every(({ spec }) => spec.slots.length === 0);
        await site.until(`both workers pass with ${mark}`, isDone, 4 * MINUTE_MS);
      };
      await rollOut("4711");
      answer = "503";
      await site.until(
        "the outage is reported",
        () => site.waitCodes.includes("PatchSuspected"),
        4 * MINUTE_MS,
      );
      answer = outage;
      await rollOut("4712");
      deepStrictEqual(site.list(ConfigRollback), []);
    });
  }
}
