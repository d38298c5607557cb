// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { rebootingChanges, sameConfig } from "../../talos/config/effects/config_change.ts";
import { readMachineConfig } from "../machine_config.ts";

const BASE = `version: v1alpha1
debug: false
machine:
    type: controlplane
    kubelet:
        image: a
    features:
        kubePrism:
            enabled: true
cluster:
    id: x
`;

const changed = (from: string, to: string): string[] =>
  rebootingChanges(readMachineConfig(BASE), readMachineConfig(BASE.replace(from, to)));

Deno.test("rebootingChanges() lists the changed fields that need a reboot", () => {
  assert.deepEqual(changed("image: a", "image: b"), []);
  assert.deepEqual(changed("debug: false", "debug: true"), []);
  assert.deepEqual(changed("id: x", "id: y"), []);
  assert.deepEqual(changed("enabled: true", "enabled: false"), []);
  assert.deepEqual(changed("    type: controlplane", "    type: worker"), ["machine.type"]);
  assert.deepEqual(changed("    features:", "    files: []\n    features:"), ["machine.files"]);
});

Deno.test("rebootingChanges() needs no reboot for documents other than v1alpha1", () => {
  const more = `${BASE}---\napiVersion: v1alpha1\nkind: HostnameConfig\nauto: stable\n`;
  assert.deepEqual(rebootingChanges(readMachineConfig(BASE), readMachineConfig(more)), []);
  assert.equal(sameConfig(readMachineConfig(BASE), readMachineConfig(more)), false);
});

Deno.test("sameConfig() ignores the order of keys", () => {
  const reordered = BASE.replace(
    "version: v1alpha1\ndebug: false\n",
    "debug: false\nversion: v1alpha1\n",
  );
  assert.equal(sameConfig(readMachineConfig(BASE), readMachineConfig(reordered)), true);
});

Deno.test("a file without permissions equals one with the mode 0", () => {
  const withFile = (more: string) => readMachineConfig(`machine: {files: [{path: /var/a${more}}]}`);
  assert.deepEqual(rebootingChanges(withFile(""), withFile(", permissions: 0o0")), []);
  assert.equal(rebootingChanges(withFile(""), withFile(", permissions: 0o600")).length, 1);
});

Deno.test("a kernel log over UDP is accepted, and is not the server's", () => {
  const logs = "apiVersion: v1alpha1\nkind: KmsgLogConfig\nname: a\nurl: udp://192.0.2.1:514/\n";
  assert.deepEqual(readMachineConfig(logs).server, {});
});
