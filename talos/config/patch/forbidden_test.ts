// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import {
  checkUserPatch,
  installDiskOf,
  sanitizeUserPatch,
  withoutInstallDisk,
} from "./forbidden.ts";

Deno.test("checkUserPatch() lists every forbidden field and document", () => {
  const patch =
    "machine: {token: a, type: null}\n---\napiVersion: v1alpha1\nkind: KubeClusterConfig\n";
  assert.throws(() => checkUserPatch(patch), {
    code: "permissionDenied",
    message: "3 errors occurred:\n" +
      '\t* overriding "machine.token" is not allowed in the config patch\n' +
      '\t* overriding "machine.type" is not allowed in the config patch\n' +
      '\t* the "KubeClusterConfig" document is not allowed in the config patch\n\n',
  });
});

Deno.test("checkUserPatch() accepts allowed fields", () => {
  checkUserPatch("machine: {nodeLabels: {a: b}, install: {image: x}}\n");
});

Deno.test("installDiskOf() finds the disk that a patch chooses", () => {
  const cases: readonly (readonly [string, string | undefined])[] = [
    ["machine:\n  install:\n    disk: /dev/sda\n", "/dev/sda"],
    ["# the first disk\r\nmachine: {install: {disk: '/dev/sda'}}\r\n---\r\n", "/dev/sda"],
    ['{"machine": {"install": {"disk": "/dev/disk/by-id/a"}}}', "/dev/disk/by-id/a"],
    ["machine:\n  install:\n    disk: /dev/sda\n    wipe: true\n", "/dev/sda"],
    ["machine:\n  install:\n    disk: /dev/sda\n  nodeLabels: {a: b}\n", "/dev/sda"],
    ["machine: {install: {disk: ''}}", undefined],
    ["machine: {install: {disk: null}}", undefined],
    ["machine: {install: {disk: [", undefined],
  ];
  for (const [patch, disk] of cases) {
    assert.equal(installDiskOf(patch), disk, patch);
    if (disk !== undefined) checkUserPatch(patch);
    else assert.throws(() => checkUserPatch(patch));
  }
  assert.throws(() => checkUserPatch("machine: {install: {disk: sda}}"), {
    code: "invalidArgument",
    message: 'machine.install.disk must be a path under "/dev/": got "sda"',
  });
});

Deno.test("withoutInstallDisk() keeps the other settings as they are written", () => {
  const disk = "machine:\n  install:\n    disk: /dev/sda\n";
  const rest = "  files:\n    - permissions: 0o600\n  nodeLabels:\n    a: 0123\n";
  const other = "apiVersion: v1alpha1\nkind: HostnameConfig\nauto: stable\n";
  assert.equal(withoutInstallDisk(disk), "");
  assert.equal(withoutInstallDisk(disk + rest), `machine:\n${rest}`);
  assert.equal(withoutInstallDisk(`${disk}---\n${other}`), other);
  assert.equal(
    withoutInstallDisk(`${disk}    wipe: true`),
    "machine:\n  install:\n    wipe: true\n",
  );
  assert.throws(() => checkUserPatch(`${disk}  type: worker`), /1 error.*\n.*machine.type/);
});

Deno.test("sanitizeUserPatch() keeps only the allowed fields", () => {
  const patch = "machine: {token: a, nodeLabels: {b: c}}\ncluster: {ca: {}}\n";
  assert.equal(sanitizeUserPatch(patch), "machine:\n  nodeLabels:\n    b: c\n");
});
