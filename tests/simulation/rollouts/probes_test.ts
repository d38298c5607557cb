// SPDX-License-Identifier: AGPL-3.0-or-later

/** Patches that break nothing at once reach one machine of the whole cluster. @module */

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import {
  ClusterCanaries,
  ConfigVerification,
} from "../../../resources/config/config_verification.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ConfigRollback } from "../../../resources/config/config_rollback.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { ClusterRiskStatus } from "../../../resources/risk/risk.ts";
import { assertShown } from "../../support/manual_output.ts";
import type { Fixture } from "../world/fixture.ts";
import { MINUTE_MS } from "../world/site.ts";
import { setOf } from "../world/world.ts";
import { itemAt } from "./cell.ts";
import {
  expectOutput,
  fullScenario,
  has,
  listReached,
  scenario,
  settle,
  untilExplained,
  untilRolledBack,
  wrapPorts,
} from "./scenario.ts";

/** Its configuration has a document for each of these settings. */
const RECENT = { talos: "1.14.0" };

/** Nothing answers at this address. */
const DEAD = "203.0.113.200";

const ON_WORKERS = { [LABEL_MACHINE_SET]: setOf(false) };

const document = (fields: string): string => `{apiVersion: v1alpha1, kind: ${fields}}\n`;
const DEAD_TIME_SERVER = document(`TimeSyncConfig, ntp: {servers: [${DEAD}]}`);

/** Waits until the condition holds, and the probes have left nothing behind. */
function settleProbes(fixture: Fixture, expected: string, holds: () => boolean): Promise<void> {
  const { site, world } = fixture;
  const countLeft = (): number =>
    site.list(ConfigVerification).length + site.list(ClusterCanaries).length + world.probePods.size;
  return settle(fixture, expected, () => holds() && countLeft() === 0);
}

const BAD_PATCHES = [
  [
    'CRICustomizationConfig, name: cgroups, content: "SystemdCgroup = true"',
    "SystemdCgroup",
    /the container probe fails: .*for systemd cgroups, got "\/k8s.io\/\.{3}" instead/,
  ],
  [
    `RegistryMirrorConfig, name: registry.k8s.io, endpoints: [{url: "http://${DEAD}"}], skipFallback: true`,
    DEAD,
    /the pull probe fails: cannot pull registry.k8s.io\/pause: /,
  ],
  [
    `TimeSyncConfig, ntp: {servers: [${DEAD}]}`,
    DEAD,
    /the time probe fails: no time server answers/,
  ],
  [
    "NetworkRuleConfig, name: kubelet, portSelector: {protocol: tcp, ports: [10250]}, ingress: [{subnet: 203.0.113.1/32}]",
    "NetworkRuleConfig",
    /the connect probe fails: port \d+: .*i\/o timeout/,
  ],
  [
    'SysctlConfig, params: {net.ipv4.ip_forward: "0"}',
    "ip_forward",
    /the network probe fails: a running pod cannot reach/,
  ],
  [
    `ResolverConfig, nameservers: [{address: ${DEAD}}]`,
    DEAD,
    /try mode .*could not resolve host names/,
  ],
] as const;

for (const [fields, mark, cause] of BAD_PATCHES) {
  const [kind] = fields.split(",");
  scenario(`a bad ${kind} fails on one machine, and its deletion ends that`, async (fixture) => {
    const { site, world } = fixture;
    // The risk check knows the kubelet's port. Closing it is harmless on the only control plane.
    if (kind === "NetworkRuleConfig") {
      await site.user.patch("bad", document(fields), ON_WORKERS);
      const listRisks = () => site.list(ClusterRiskStatus).flatMap(({ spec }) => spec.risks);
      await site.until("the risk is found", () => listRisks().length > 0);
      await fixture.ctl(`rollout approve ${itemAt(listRisks(), 0).id} --no-wait`);
    } else await site.user.patch("bad", document(fields));
    await untilRolledBack(fixture, cause);
    await site.user.delete(ConfigPatch, "bad");
    await settleProbes(fixture, "no machine has it", () => !world.machines.some(has(mark)));
    strictEqual(listReached(fixture, mark).length, 1);
  }, RECENT);
}

fullScenario("a failed probe can be skipped", async (fixture) => {
  await fixture.patch("time", DEAD_TIME_SERVER);
  await untilRolledBack(fixture, /the time probe fails/);
  await fixture.ctl("cluster set one --skip-probes time --no-wait");
  await fixture.ctl("rollout resume one/config --no-wait");
  await settleProbes(fixture, "all get it", () => fixture.world.machines.every(has(DEAD)));
}, RECENT);

scenario("one worker is rebooted for a change that only a boot shows", async (fixture) => {
  const { site, world } = fixture;
  await fixture.patch(
    "module",
    document("KernelModuleConfig, name: nbd, parameters: [max_part=8]"),
  );
  await settleProbes(fixture, "all get it", () => world.machines.every(has("max_part")));
  const reboots = site.calls.all.filter(({ action }) => action === "reboot");
  deepStrictEqual(reboots.map(({ machine }) => machine.isControlPlane), [false]);
}, RECENT);

scenario(
  "the server reboots a machine once for a file that Talos writes only at boot",
  async (fixture) => {
    const { site, world } = fixture;
    const file = "machine: {files: [{path: /var/a, op: create, permissions: 420, content: a}]}";
    await fixture.patch("file", file, "--wait");
    for (const machine of world.machines) {
      const calls = site.calls.to(machine, "configure", "reboot");
      deepStrictEqual(calls.map(({ action }) => action), ["configure", "reboot"]);
    }
  },
  RECENT,
);

scenario("the network part of a patch that needs a reboot is tried first", async (fixture) => {
  const { site, world } = fixture;
  const udev = 'udev: {rules: ["1"]}';
  const readStored = () => site.workers.map(({ stored, boots }) => [stored?.text, boots]);
  const before = readStored();
  site.onStep.push(() => {
    for (const each of site.workers.filter(has("up: false"))) {
      each.tunnelCutUntilMs = world.nowMs + 2 * site.stepMs;
    }
  });
  const linkDown = document("LinkConfig, name: eth0, up: false");
  await site.user.patch("down", `machine: {${udev}}\n---\n${linkDown}`, ON_WORKERS);
  await untilRolledBack(fixture, /try mode/);
  await untilExplained(fixture, /try mode failed.*config patch "down"/s);
  deepStrictEqual(readStored(), before);
  await site.user.delete(ConfigPatch, "down");
  await settle(fixture, "the patch is gone", () => true);
  strictEqual(listReached(fixture, "up: false").length, 1);

  await expectOutput(
    fixture,
    "patch create both --cluster one --set workers --file FILE --wait",
    /changes the network.*only after the next reboot/s,
    { file: `machine: {${udev}, network: {searchDomains: [good.test]}}` },
  );
  for (const worker of site.workers) {
    match(worker.stored?.text ?? "", /good.test.*udev/s);
    strictEqual(site.calls.to(worker, "reboot").length, 1);
  }
});

function restricting(protocol: string): string {
  return document(
    `NetworkRuleConfig, name: only-${protocol}, ingress: [{subnet: 192.0.2.7/32}], ` +
      `portSelector: {protocol: ${protocol}, ports: [30000-32767]}`,
  );
}

scenario(
  "a firewall waits until each restricted port is accepted, or its Service is gone",
  async (fixture) => {
    const { site } = fixture;
    const ports = ["TCP", "UDP"].map((protocol) => ({ protocol, port: 53, nodePort: 31_053 }));
    const services = [{
      metadata: { namespace: "default", name: "dns" },
      spec: { type: "NodePort", ports },
    }];
    await wrapPorts(fixture, ({ kubernetes, ...others }) => ({
      ...others,
      kubernetes: {
        ...kubernetes,
        list: (target, path) =>
          path === "/api/v1/services" ? Promise.resolve(services) : kubernetes.list(target, path),
      },
    }));
    const create = "patch create tcp --cluster one --set workers --file FILE";
    const file = restricting("tcp");
    const plan = await expectOutput(fixture, create, /Risks:/, { file, outcome: "failed" });
    const named = plan.replaceAll("one-", "prod-").replaceAll(/worker-\d/g, "talos-abc-def");
    assertShown("docs/clusters/networking.md", "Risks:", named);
    await fixture.ctl(`${create} ${/--accept-risk [\w-]+/.exec(plan)} --wait`, file);
    site.expect("the workers have the rule", site.workers.every(has("only-tcp")));
    deepStrictEqual(site.list(ConfigRollback), []);

    await site.user.patch("udp", restricting("udp"), ON_WORKERS);
    await untilExplained(fixture, /port 31053\/udp/);
    await site.keeps("the rule waits", () => !site.workers.some(has("only-udp")), MINUTE_MS);
    services.length = 0;
    await settle(fixture, "the workers get the rule", () => site.workers.every(has("only-udp")));
  },
);
