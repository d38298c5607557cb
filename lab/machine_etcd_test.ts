// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { type Clock, systemClock } from "../lib/base/clock.ts";
import { StorageService } from "../proto/gen/talos/storage_pb.ts";
import { createClient } from "../lib/rpc/client.ts";
import { wrapTlsClient } from "../lib/rpc/stream/tls.ts";
import { type TestControlPlane, withControlPlanes } from "./testing_control_plane.ts";
import { encode } from "./testing_machine.ts";

const BRIEFLY = { timeoutMs: 300 };
const HANGS = { code: "deadlineExceeded" };

Deno.test("etcd calls hang where etcd does not run", () =>
  withControlPlanes({ bootstraps: false }, async ({ first }) => {
    const api = await first.api();
    await assert.rejects(api.etcdStatus({}, BRIEFLY), HANGS);
    const members = api.etcdMemberList({ queryLocal: true });
    await api.bootstrap({});
    assert.equal((await members).messages[0]?.members.length, 1);
  }));

Deno.test("etcd starts only after the bootstrap has been answered", () =>
  withControlPlanes({ bootstraps: false }, async ({ first, world }) => {
    first.machine.bootstrap();
    assert.equal(world.etcd.hasQuorum(), false);
    await (await first.api()).etcdStatus({});
    assert.equal(first.machine.view().services.etcd, "Running");
  }));

Deno.test("without discovery and Kubernetes, only a local query reaches etcd", () => {
  const apiServer = { extraArgs: { "no-such-flag": "x" } };
  const patches = [{ cluster: { discovery: { enabled: false }, apiServer } }];
  return withControlPlanes({ patches }, async ({ first }) => {
    const api = await first.api();
    await assert.rejects(api.etcdMemberList({}, BRIEFLY), HANGS);
    assert.equal((await api.etcdMemberList({ queryLocal: true })).messages[0]?.members.length, 1);
  });
});

Deno.test("an API server hangs after its member has left etcd", () => {
  let isFrozen = false;
  const clock: Clock = {
    ...systemClock,
    sleep: (ms, signal) => systemClock.sleep(isFrozen ? 3_600_000 : ms, signal),
  };
  return withControlPlanes({ count: 2, clock }, async ({ first, cluster, world, until }) => {
    const { machine, dial, api } = first;
    await until(() => world.apiServers.size === 2);
    const credentials = await cluster.kubernetesCredentials();
    const open = await wrapTlsClient(await dial(6443), {
      ...credentials,
      verifyAddress: machine.view().address,
      alpn: ["http/1.1"],
    });
    // Otherwise the kubelet would soon remove the pod.
    isFrozen = true;
    await (await api()).etcdLeaveCluster({});
    await until(() => !world.apiServers.has(machine.uuid));
    (await dial(6443)).close();
    await open.write(encode("GET /api/v1/nodes HTTP/1.1\r\nhost: kubernetes\r\n\r\n"));
    const reply = open.read(new Uint8Array(1)).catch(() => null);
    assert.equal(await Promise.race([reply, systemClock.sleep(BRIEFLY.timeoutMs)]), undefined);
    open.close();
    await reply;
  });
});

Deno.test("etcd starts on an older Talos only after a downgrade was enabled", () =>
  withControlPlanes({ talosVersion: "v1.13.9" }, async ({ first, world, until }) => {
    const versions = async () => {
      const { memberStatus } = (await (await first.api()).etcdStatus({})).messages[0] ?? {};
      return [memberStatus?.protocolVersion, memberStatus?.storageVersion];
    };
    const migrated = () =>
      until(() => !world.etcd.mustMigrate(first.machine.disk.etcdMemberId ?? 0n));
    assert.deepEqual(await versions(), ["3.6.12", "3.6.0"]);
    assert.equal(await bootVersion(first, "v1.14.0"), "Running");
    assert.deepEqual(await versions(), ["3.7.1", "3.7.0"]);
    assert.equal(await bootVersion(first, "v1.13.9"), "Waiting");
    assert.equal(await bootVersion(first, "v1.14.0"), "Running");
    const api = await first.api();
    await assert.rejects(api.etcdDowngradeCancel({}), /no inflight downgrade job/);
    await assert.rejects(api.etcdDowngradeValidate({ version: "3.5" }), /invalid downgrade target/);
    await api.etcdDowngradeValidate({ version: "3.6" });
    await api.etcdDowngradeEnable({ version: "3.6" });
    await migrated();
    assert.deepEqual(await versions(), ["3.7.1", "3.6.0"]);
    assert.equal(await bootVersion(first, "v1.13.9"), "Running");
    assert.deepEqual(await versions(), ["3.6.12", "3.6.0"]);
  }));

/** Installs a version, and returns whether etcd came up (`Running`) or crashed (`Waiting`). */
async function bootVersion({ machine, api }: TestControlPlane, version: string): Promise<string> {
  await (await api()).upgrade({ image: `ghcr.io/siderolabs/installer:${version}`, force: true });
  let state = "";
  await machine.until((view) => {
    state = view.services.etcd ?? "";
    return view.version === version && (view.stage === "running" || state === "Waiting");
  }, AbortSignal.timeout(60_000));
  return state;
}

Deno.test("an unknown etcd flag has no effect until the next boot", () =>
  withControlPlanes({}, async ({ first, until }) => {
    const { machine } = first;
    await first.apply({ cluster: { etcd: { extraArgs: { "no-such-flag": "x" } } } });
    await (await first.api()).etcdStatus({});
    machine.reboot();
    await until(() => machine.view().services.etcd === "Waiting");
  }));

Deno.test("Talos 1.13.10 protects the META keys that it manages", () =>
  withControlPlanes({ talosVersion: "v1.13.10", bootstraps: false }, async ({ first }) => {
    const api = await first.api();
    await assert.rejects(api.metaDelete({ key: 0x06 }), { code: "permissionDenied" });
    await api.metaWrite({ key: 0x0c, value: encode("label") });
    assert.equal(first.machine.meta.get(0x0c), "label");
  }));

Deno.test("BlockDeviceWipe spares the system disk unless the volume check is skipped", () =>
  withControlPlanes({ bootstraps: false }, async ({ first }) => {
    const wipe = async (role: string, skipVolumeCheck: boolean) =>
      await createClient(StorageService, await first.connect(role))
        .blockDeviceWipe({ devices: [{ device: "vda", skipVolumeCheck }] });
    await assert.rejects(wipe("os:reader", true), { code: "permissionDenied" });
    await assert.rejects(wipe("os:admin", false), /is in use by volume/);
    await wipe("os:admin", true);
    assert.equal(first.machine.installation, undefined);
  }));
