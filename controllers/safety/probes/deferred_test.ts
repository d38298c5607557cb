// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, notDeepStrictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { redactedText, secretHashesOf } from "../../config/config_text.ts";
import { findDeferred } from "./deferred.ts";

const AUTH = "machine.registries.config/a.example.auth";

function configOf(password: string, label: string, token = "abcdef.0123456789abcdef"): Uint8Array {
  return new TextEncoder().encode(`version: v1alpha1
machine:
  type: worker
  token: ${token}
  nodeLabels: {rack: ${label}}
  registries: {config: {a.example: {auth: {username: robot, password: ${password}}}}}
cluster: {controlPlane: {endpoint: "https://b.example"}}
`);
}

function changesTo(desired: Uint8Array, secretHashesSha256 = "running") {
  const running = configOf("old-secret", "a");
  return findDeferred(
    desired,
    fakeResource(ClusterMachineConfigStatus, "m", {
      clusterMachineConfigSha256: "running",
      redactedCurrentMachineConfig: redactedText(running),
      secretHashes: secretHashesOf(running),
      secretHashesSha256,
    }),
  );
}

Deno.test("a new password is tested, also together with a label", () => {
  for (const label of ["a", "b"]) {
    const changes = changesTo(configOf("new-secret", label));
    deepStrictEqual(changes.map(({ id }) => id), [AUTH]);
    doesNotMatch(JSON.stringify(changes), /-secret/);
  }
  deepStrictEqual(changesTo(configOf("old-secret", "b")), []);
});

Deno.test("a password without a recorded hash is probed, but causes no reboot", () => {
  const changes = changesTo(configOf("old-secret", "b"), "");
  deepStrictEqual(changes.map(({ id, effect }) => [id, effect.canaryReboot]), [[AUTH, undefined]]);
});

Deno.test("the hash of a password depends on a secret of the cluster", () => {
  const [one, other] = ["a.1", "b.2"].map((token) =>
    secretHashesOf(configOf("same", "a", token))[AUTH]
  );
  notDeepStrictEqual(one, other);
});

Deno.test("a taint is tested only on a Talos that restarts the kubelet for it", () => {
  const running = configOf("same", "a");
  const text = new TextDecoder().decode(running).replace(
    "  nodeLabels",
    "  nodeTaints: {a: NoSchedule}\n$&",
  );
  const desired = new TextEncoder().encode(text);
  const counts = ["v1.13.9", "v1.14.0"].map((talosVersion) =>
    findDeferred(
      desired,
      fakeResource(ClusterMachineConfigStatus, "m", {
        redactedCurrentMachineConfig: redactedText(running),
        secretHashes: secretHashesOf(running),
        talosVersion,
      }),
    ).length
  );
  deepStrictEqual(counts, [0, 1]);
});
