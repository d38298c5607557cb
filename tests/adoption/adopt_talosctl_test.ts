// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plans the adoption of configurations that the real `talosctl gen config` wrote. @module */

import assert from "node:assert/strict";
import { planAdoption } from "../../talos/config/adoption/plan.ts";
import { assertReproduces, JOIN, machinesOf } from "../../talos/config/adoption/testing.ts";
import { bundleFromYaml } from "../../talos/config/secrets/bundle.ts";
import { hasProgram } from "../support/lab_server.ts";
import { withJoinCa } from "../../talos/config/join_ca.ts";
import { exampleCa } from "../../talos/config/testing_site.ts";

const OF_ALL = `
machine:
  kubelet: {extraArgs: {rotate-server-certificates: "true"}, extraConfig: {maxPods: 250}}
  registries: {mirrors: {docker.io: {endpoints: ["https://mirror.example"]}}}
  sysctls: {vm.nr_hugepages: "1024"}
  files: [{path: /etc/cri/conf.d/20-customization.part, op: create, content: "[metrics]\\n"}]
cluster:
  network: {cni: {name: none}, podSubnets: [10.42.0.0/16]}
  proxy: {disabled: true}
`;

const bond = (address: string, more = "") => `
  network:
    interfaces:
      - interface: bond0
        bond: {mode: 802.3ad, interfaces: [eth0, eth1], miimon: 100}
        addresses: [${address}/24]
        routes: [{network: 0.0.0.0/0, gateway: 192.0.2.1}]
        vlans: [{vlanId: 7, dhcp: true}]
        ${more}`;

const OF_CONTROL_PLANES = `
machine:${bond("192.0.2.11", "vip: {ip: 192.0.2.10}")}
cluster:
  apiServer:
    extraArgs: {oidc-issuer-url: "https://login.example"}
    admissionControl: [{name: PodSecurity, configuration: {exemptions: {namespaces: [rook]}}}]
  etcd: {advertisedSubnets: [192.0.2.0/24]}
  inlineManifests: [{name: space, contents: "apiVersion: v1\\nkind: Namespace\\n---\\n"}]
`;

async function talosctl(cwd: string, ...args: string[]): Promise<void> {
  const { success, stderr } = await new Deno.Command("talosctl", { args, cwd }).output();
  assert.ok(success, new TextDecoder().decode(stderr));
}

Deno.test({
  name: "configurations of talosctl gen config are adopted without a difference, for each contract",
  ignore: !hasProgram("talosctl", "version", "--client"),
  async fn() {
    await using cleanup = new AsyncDisposableStack();
    const folder = cleanup.adopt(
      await Deno.makeTempDir(),
      (path) => Deno.remove(path, { recursive: true }),
    );
    const read = (name: string) => Deno.readTextFileSync(`${folder}/${name}`);
    // These contracts have the two kinds of etcd encryption secret, and need no RSA key.
    for (const version of ["v1.2", "v1.6"]) {
      await talosctl(folder, "gen", "secrets", "--talos-version", version, "-o", version);
    }
    const join = withJoinCa(JOIN, await exampleCa());
    for (let minor = 0; minor <= 12; minor++) {
      const secrets = minor < 3 ? "v1.2" : "v1.6";
      await talosctl(
        folder,
        ...["gen", "config", "prod", "https://192.0.2.10:6443", "--force"],
        ...["--with-secrets", secrets, "--talos-version", `v1.${minor}`],
        ...["--kubernetes-version", "1.34.1", "--additional-sans", "api.example"],
        ...["--config-patch", OF_ALL, "--config-patch-control-plane", OF_CONTROL_PLANES],
        ...["--config-patch-worker", `machine:${bond("192.0.2.21")}`],
      );
      const configs = [read("controlplane.yaml"), read("worker.yaml")];
      const plan = planAdoption(machinesOf(configs, "1.12.6"), join);
      assertReproduces(plan);
      assert.deepEqual(plan.bundle, bundleFromYaml(read(secrets)));
      assert.match(
        plan.patches.find(({ isPreparation }) => !isPreparation)?.text ?? "",
        /name: none/,
      );
    }
  },
});
