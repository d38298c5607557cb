// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { configOf, ENDPOINT, mainOf } from "../../../talos/config/validate/testing_samples.ts";
import { pinsEtcdImage, whyConfigUnfit, whyUnfit } from "./fitness.ts";

const CONFIG = "version: v1alpha1\nmachine:\n  type: worker\n";

Deno.test("pinsEtcdImage() looks only at cluster.etcd.image", () => {
  strictEqual(pinsEtcdImage(`${CONFIG}cluster: {etcd: {image: etcd}}\n`), true);
  strictEqual(pinsEtcdImage(`${CONFIG}cluster: {etcd: {}, apiServer: {image: a}}\n`), false);
});

Deno.test("whyUnfit() refuses an installer that drops the kernel arguments of a GRUB machine", () => {
  const why = (talos: string, bootedWithUki: boolean, config = CONFIG) =>
    whyUnfit(
      { version: talos, talos, schematic: "a" },
      { talos: "1.14.0-beta.1", schematic: "a" },
      fakeResource(MachineStatus, "m", {
        securityState: { bootedWithUki },
        hardware: { blockdevices: [{ devPath: "/dev/sda", systemDisk: true }] },
      }),
      config,
    );
  match(why("1.14.0-rc.1", false) ?? "", /GRUB/);
  strictEqual(why("1.14.0-rc.1", true), undefined);
  strictEqual(why("1.14.0-rc.1", false, `${CONFIG}  install: {disk: /dev/sda}\n`), undefined);
  strictEqual(why("1.14.1", false), undefined);
});

Deno.test("whyUnfit() refuses Talos 1.14 for a control plane with --node-cidr-mask-size", () => {
  const why = (talos: string, flag: string) =>
    whyUnfit(
      { version: talos, talos, schematic: "a" },
      { talos: "1.13.1", schematic: "a" },
      fakeResource(MachineStatus, "m", {
        hardware: { blockdevices: [{ devPath: "/dev/sda", systemDisk: true }] },
      }),
      `{machine: {type: controlplane}, cluster: {controllerManager: {extraArgs: {${flag}: 25}}}}`,
    );
  match(why("1.14.1", "node-cidr-mask-size") ?? "", /rename the flag/);
  strictEqual(why("1.14.1", "node-cidr-mask-size-ipv4"), undefined);
  strictEqual(why("1.13.9", "node-cidr-mask-size"), undefined);
});

Deno.test("whyUnfit() refuses an earlier patch release that lacks a field of the configuration", () => {
  const why = (config: string) =>
    whyUnfit(
      { version: "1.14.1", talos: "1.14.1", schematic: "a" },
      { talos: "1.14.99", schematic: "a" },
      fakeResource(MachineStatus, "m", {
        hardware: { blockdevices: [{ devPath: "/dev/sda", systemDisk: true }] },
      }),
      config,
    );
  match(why(`${CONFIG}  future: 1\n`) ?? "", /would refuse.*unknown key "future"/);
  strictEqual(why(CONFIG), undefined);
});

const UNCLEAN = configOf([
  mainOf("", ENDPOINT),
  "ExtensionServiceConfig name: nut, configFiles: [{content: a, mountPath: /etc//nut}]",
]);

Deno.test("whyConfigUnfit() names the setting that only the new version refuses", () => {
  match(
    whyConfigUnfit(UNCLEAN, { from: "1.14.9", to: "1.15.0" }) ?? "",
    /^Talos 1.15.0 would refuse .*ExtensionServiceConfig\/nut.configFiles\[0\].mountPath.* config patch$/,
  );
  for (
    const [from, to] of [["1.14.1", "1.14.9"], ["1.15.0", "1.14.9"], ["1.15.0", "1.15.1"]] as const
  ) {
    strictEqual(whyConfigUnfit(UNCLEAN, { from, to }), undefined, `${from} to ${to}`);
  }
});

Deno.test("whyConfigUnfit() applies no rule to an unknown Talos minor", () => {
  strictEqual(whyConfigUnfit(UNCLEAN, { from: "1.14.9", to: "1.99.0" }), undefined);
});

Deno.test("whyConfigUnfit() refuses a pinned Kubernetes that the new version does not support", () => {
  const config = configOf([mainOf("kubelet: {image: 'kubelet:v1.32.1'}", ENDPOINT)]);
  match(whyConfigUnfit(config, { from: "1.14.9", to: "1.15.0" }) ?? "", /machine.kubelet.image/);
  strictEqual(whyConfigUnfit(config, { from: "1.13.9", to: "1.14.9" }), undefined);
});

Deno.test("whyConfigUnfit() refuses Talos 1.14 for an API server with --tls-min-version", () => {
  const flag = "apiServer: {extraArgs: {tls-min-version: VersionTLS13}}";
  const config = configOf([mainOf("", `${ENDPOINT}, ${flag}`)]);
  match(whyConfigUnfit(config, { from: "1.13.9", to: "1.14.9" }) ?? "", /remove the flag/);
  strictEqual(whyConfigUnfit(config, { from: "1.13.1", to: "1.13.9" }), undefined);
});

Deno.test("whyConfigUnfit() refuses Talos 1.14 for flags with which etcd would not start", () => {
  const why = (flag: string, from = "1.13.9", to = "1.14.9"): string | undefined =>
    whyConfigUnfit(configOf([mainOf("", `${ENDPOINT}, etcd: {extraArgs: {${flag}: a}}`)]), {
      from,
      to,
    });
  for (
    const flag of [
      "cipher-suites",
      "feature-gates",
      "listen-client-http-urls",
      "tls-min-version",
      "watch-progress-notify-interval",
    ]
  ) {
    match(why(flag) ?? "", new RegExp(`does not start etcd with --${flag}: remove the flag`));
    strictEqual(why(flag, "1.12.9", "1.13.9"), undefined, flag);
  }
  strictEqual(why("election-timeout"), undefined);
});

Deno.test("whyConfigUnfit() knows that the installer of 1.13 needs an install section on metal", () => {
  const change = { from: "1.14.9", to: "1.13.9" };
  match(whyConfigUnfit(UNCLEAN, { ...change, isMetal: true }) ?? "", /machine.install/);
  strictEqual(whyConfigUnfit(UNCLEAN, change), undefined);
});

Deno.test("whyConfigUnfit() refuses a Talos whose etcd has lost a configured flag", () => {
  const why = (from: string, to: string, image = ""): string | undefined => {
    const etcd = `etcd: {image: "${image}", extraArgs: {experimental-memory-mlock: "true"}}`;
    return whyConfigUnfit(configOf([mainOf("", `${ENDPOINT}, ${etcd}`)]), { from, to });
  };
  match(why("1.13.9", "1.14.9") ?? "", /etcd 3.7, which does not start with --experimental-memory/);
  strictEqual(why("1.12.9", "1.13.9"), undefined);
  strictEqual(why("1.13.9", "1.14.9", "registry.k8s.io/etcd:v3.6.12"), undefined);
});
