// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Machines of a class get host names and addresses, from a template of ctl and of omnictl.

import { deepStrictEqual, match, ok } from "node:assert/strict";
import { MachineAssignment } from "../../resources/config/machine_assignment.ts";
import { MachineClass, MachineStatus } from "../../resources/machine/machine.ts";
import { DEADLINE_MS, untilInventoried } from "../support/emulated_cluster.ts";
import { buildGoProgram } from "../support/go_program.ts";
import { createResource, listResources, TALOS_VERSION, within } from "../support/server_process.ts";
import { startSite } from "../support/site.ts";
import { openTerminal } from "../support/terminal.ts";

const { program: omnictl } = await buildGoProgram("omnictl");

function template(controlPlane: string, size: number, name: string, pool: string): string {
  return `kind: Cluster
name: shop
talos: {version: v${TALOS_VERSION}}
kubernetes: {version: v1.34.1}
---
kind: ControlPlane
machines: [${controlPlane}]
---
kind: Workers
machineClass: {name: any, size: ${size}}
annotations:
  batuta.altlinux.org/hostname-pattern: "{cluster}-${name}-{n}"
  batuta.altlinux.org/address-pool: ${pool}
  batuta.altlinux.org/address-pool.v6: 2001:db8::10-2001:db8::ff/64
patches:
  - name: hostname
    inline: {apiVersion: v1alpha1, kind: HostnameConfig, auto: "off", hostname: "$(machine:hostname)"}
  - name: address
    inline:
      apiVersion: v1alpha1
      kind: LinkConfig
      name: eth1
      addresses:
        - address: $(machine:address)
        - address: $(machine:v6)
`;
}

Deno.test("machines of a class get host names and addresses", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const { server, machines } = await startSite(cleanup, 3);
  const home = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(home, { recursive: true }));
  const endpoint = `http://127.0.0.1:${server.apiPort}`;
  const { run, fail } = openTerminal(home, { BATUTA_ENDPOINT: endpoint, OMNI_ENDPOINT: endpoint });
  for (const { uuid } of machines) await untilInventoried(server.state, uuid);
  await createResource(server.state, MachineClass, "any", {
    matchLabels: ["omni.sidero.dev/arch"],
  });
  const write = (size: number, name: string, pool: string) =>
    Deno.writeTextFile(`${home}/t.yaml`, template(machines[0]?.uuid ?? "", size, name, pool));
  const sync = () => run("batuta ctl template sync -f t.yaml --yes --allow-wipe");
  const configured = () =>
    machines.flatMap(({ config }) =>
      config?.match(/shop-(?:old|new)-\d|\S+::1.\/64|192\.0\.2\.\d+\/24/g)?.sort().join(" ") ?? []
    )
      .sort();
  const until = (...expected: string[]) =>
    within(DEADLINE_MS, expected.join(), () => configured().join() === expected.join());
  const FIRST = "192.0.2.10/24 2001:db8::10/64 shop-old-1";

  await t.step("an invalid pool is refused with its line", async () => {
    await write(1, "old", "192.0.2.0/24");
    match(await fail("batuta ctl template validate -f t.yaml"), /t\.yaml:13: .*FIRST-LAST/);
  });
  await t.step(
    "the first machine gets the first values, and omnictl accepts the annotations",
    async () => {
      await write(1, "old", "192.0.2.10/24");
      await sync();
      await until(FIRST);
      await run(`batuta ctl template status -f t.yaml --timeout ${DEADLINE_MS}ms`);
      const statuses = await listResources(server.state, MachineStatus);
      ok(statuses.some(({ spec }) => spec.network?.hostname === "shop-old-1"));
      if (omnictl) {
        // omnictl parses the addresses of a LinkConfig, so it accepts no variable there.
        match(await fail(`${omnictl} cluster template diff -f t.yaml`), /ParsePrefix/);
        const [withoutAddresses = ""] = Deno.readTextFileSync(`${home}/t.yaml`).split(
          "  - name: address",
        );
        await Deno.writeTextFile(`${home}/names.yaml`, withoutAddresses);
        await run(`${omnictl} cluster template validate -f names.yaml`);
      }
      const [held] = await listResources(server.state, MachineAssignment);
      match(await run("batuta ctl get machineassignments"), /shop +shop-old-1 +192\.0\.2\.10\/24/);
      match(
        await fail(`batuta ctl delete machineassignment ${held?.metadata.id} --yes`),
        /in a cluster/,
      );
    },
  );
  await t.step("a machine waits for an exhausted pool, which the plan predicts", async () => {
    await write(2, "new", "192.0.2.10/24");
    const plan = await sync();
    match(plan, /keep the names and addresses/);
    match(plan, /will wait: .*no free address/);
    await within(
      DEADLINE_MS,
      "the wait is shown",
      async () => /no free address/.test(await run("batuta ctl explain cluster shop")),
    );
    deepStrictEqual(configured(), [FIRST]);
  });
  await t.step(
    "another pool serves the new machine, and the old one keeps its values",
    async () => {
      await write(2, "new", "192.0.2.20-192.0.2.29/24");
      await sync();
      await until(FIRST, "192.0.2.20/24 2001:db8::11/64 shop-new-1");
    },
  );
  await t.step("a reset releases the values", async () => {
    await write(0, "new", "192.0.2.20-192.0.2.29/24");
    await sync();
    await within(
      DEADLINE_MS,
      "nothing is assigned",
      async () => (await listResources(server.state, MachineAssignment)).length === 0,
    );
    deepStrictEqual(configured(), []);
  });
});
