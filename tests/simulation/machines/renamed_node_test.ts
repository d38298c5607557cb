// SPDX-License-Identifier: AGPL-3.0-or-later

/** A worker comes back from a reboot with a host name from DHCP. @module */

import { deepStrictEqual, doesNotMatch } from "node:assert/strict";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { readExplanation, runCommand } from "../drills/drill.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import type { Machine } from "../world/machine.ts";
import { MINUTE_MS } from "../world/site.ts";

const FROM_DHCP = "dhcp-10-0-0-7";

/** From its next boot on, the machine reports another name, unless its configuration has one. */
async function renameAtBoot({ site }: Fixture, worker: Machine): Promise<void> {
  const { boots, nodeName } = worker;
  const isRenamed = (): boolean =>
    worker.boots > boots && !worker.config?.text.includes(`hostname: ${nodeName}`);
  await site.stopServer();
  site.wrapPorts = ({ talos, kubernetes, ...others }) => ({
    ...others,
    talos: {
      ...talos,
      async readComponents(target, ...args) {
        const found = await talos.readComponents(target, ...args);
        return target.machineId === worker.id && isRenamed()
          ? { ...found, nodename: FROM_DHCP }
          : found;
      },
    },
    kubernetes: {
      ...kubernetes,
      readNodeEvidence: (target, query, options) =>
        kubernetes.readNodeEvidence(
          target,
          query.node === FROM_DHCP ? { ...query, node: nodeName } : query,
          options,
        ),
    },
  });
}

Deno.test("a renamed worker calls for a person at once, and the first remedy ends that", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 0 });
  const { site } = fixture;
  const worker = fixture.machine("worker-1");
  await renameAtBoot(fixture, worker);
  await fixture.ctl("machine reboot worker-1 --no-wait");
  const isReported = (): boolean => site.waitCodes.includes("NodeRenamed");
  await site.until("the new name is reported", isReported, 4 * MINUTE_MS);
  await fixture.wait(0.2);
  const { problems: [first] } = await readExplanation(fixture);
  const [remedy] = first?.remedies ?? [];
  const command = ["machine", "set", worker.id, "--hostname", worker.nodeName];
  deepStrictEqual([first?.code, remedy?.args], ["NodeRenamed", command]);
  doesNotMatch((await fixture.attempt("explain")).output, /No action required/);
  if (remedy !== undefined) await runCommand(fixture, remedy);
  const hasEnded = (): boolean => !isReported() && site.list(DisruptionRequest).length === 0;
  await site.until("the reboot ends", hasEnded, 10 * MINUTE_MS);
});
