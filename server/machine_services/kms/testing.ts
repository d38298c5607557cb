// SPDX-License-Identifier: AGPL-3.0-or-later

/** A KMS on loopback for tests. The test's own address belongs to one cluster machine. @module */

import type { AuditAction } from "../../../access/audit/event.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { silentLogger } from "../../../lib/base/log.ts";
import { openState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { KMSService } from "../../../proto/gen/kms/kms_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterDiskKey } from "../../../resources/encryption/kms.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_ADDRESS } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { createChannel, createClient } from "../../../lib/rpc/client.ts";
import { createRpcServer } from "../../../lib/rpc/server.ts";
import { dialTcp, listenTcp } from "../../../lib/rpc/stream/tcp.ts";
import { ensureRootKey } from "./keys.ts";
import { createKmsService, type KmsOptions } from "./service.ts";

/** The UUID of the calling machine. */
export const MACHINE = "1d4f0c6e-0000-4000-8000-00000000000a";

/** The key ID of its cluster, `one`. */
export const KEY_ID = "7b1e0c6e-0000-4000-8000-000000000001";

/** Starts the KMS. */
export async function startTestKms(options: Partial<KmsOptions> = {}) {
  const state = await openState({ store: openMemoryStore() });
  await ensureRootKey(state);
  const [id, hostname] = [MACHINE, "127.0.0.1"];
  await putResource(state, Link, { id, spec: { nodePublicKey: "boot" } });
  const labels = { [LABEL_MACHINE_ADDRESS]: hostname, [LABEL_CLUSTER]: "one" };
  for (const type of [Machine, ClusterMachine]) {
    await putResource(state, type, { id, spec: {}, labels });
  }
  await putResource(state, ClusterDiskKey, { id: "one", spec: { keyId: KEY_ID } });
  const events: AuditAction[] = [];
  const service = createKmsService({
    state,
    clock: systemClock,
    recoveryKeys: [],
    quarantinedMachineAt: () => undefined,
    audit: (_address, action) => void events.push(action),
    ...options,
  });
  const server = createRpcServer({ services: [service], log: silentLogger });
  const listener = listenTcp({ hostname, port: 0 });
  const { port } = listener;
  const serving = server.serve(listener);
  const address = `${hostname}:${port}`;
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname, port, signal }),
    authority: address,
  });
  return {
    state,
    events,
    address,
    client: createClient(KMSService, channel),
    async [Symbol.asyncDispose]() {
      channel.close();
      server.close();
      listener.close();
      await serving;
      await state.close();
    },
  };
}
