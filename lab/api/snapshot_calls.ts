// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The calls of the Talos API that take an etcd snapshot, upload one, and bootstrap etcd.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { CodedError } from "../../lib/base/errors.ts";
import type { BootstrapRequest, MachineService } from "../../proto/gen/talos/machine_pb.ts";
import type { Handlers } from "../../lib/rpc/grpc/service.ts";
import { type Boot, clusterIdOf } from "../boot/boot.ts";
import type { Upload } from "../etcd/content.ts";
import { bootstrapEtcd, checkBootstrap, ownEtcd } from "../etcd/member.ts";
import { isWaitingForEtcd, setMembership } from "../etcd/membership.ts";
import { hasEtcdControllers } from "../versions.ts";
import { setService } from "../boot/status.ts";
import type { ClusterWorld } from "../world.ts";

const DATABASE = "/var/lib/etcd/member/snap/db";

/** An uploaded snapshot is lost on reboot. */
const uploads = new WeakMap<Boot, Upload>();

/** Handlers for etcd snapshots, recovery and bootstrap. */
export function snapshotHandlers(boot: Boot): Partial<Handlers<typeof MachineService>> {
  return {
    etcdSnapshot: async function* () {
      const { content } = ownEtcd(boot).cluster;
      const hash = createHash("sha256");
      for (const bytes of (await content.read()).pieces) {
        hash.update(bytes);
        yield { bytes };
      }
      if (content.cutSnapshots > 0) content.cutSnapshots -= 1;
      else yield { bytes: hash.digest() };
    },
    copy: async function* ({ rootPath }) {
      if (rootPath !== DATABASE || boot.core.disk.etcdMemberId === undefined) {
        throw new CodedError("unknown", `lstat ${rootPath}: no such file or directory`);
      }
      const { size, pieces } = await clusterOf(boot).content.read();
      const { readable, controller } = (await import("modern-tar")).createTarPacker();
      // The pipe fails only if its reader does, so the error can be ignored here.
      ReadableStream.from(pieces).pipeTo(controller.add({ name: "db", size }))
        .then(() => controller.finalize()).catch(() => {});
      const tar = readable as ReadableStream<Uint8Array<ArrayBuffer>>;
      for await (const bytes of tar.pipeThrough(new CompressionStream("gzip"))) yield { bytes };
    },
    etcdRecover: async (messages) => {
      if (!hasEtcdControllers(boot.version)) requireWaiting(boot);
      uploads.delete(boot);
      uploads.set(boot, await clusterOf(boot).content.receive(messages));
      return { messages: [{}] };
    },
    bootstrap: async (request) => {
      if (request.recoverEtcd && boot.core.disk.etcdMemberId === undefined) {
        await recover(boot, request);
      } else bootstrapEtcd(boot);
      return { messages: [{}] };
    },
  };
}

function clusterOf(boot: Boot): ClusterWorld {
  return boot.core.world.cluster(clusterIdOf(boot) ?? "");
}

function requireWaiting(boot: Boot): void {
  if (isWaitingForEtcd(boot)) return;
  throw new CodedError("failedPrecondition", "etcd service is not ready for recovery yet");
}

async function recover(boot: Boot, { recoverSkipHashCheck }: BootstrapRequest): Promise<void> {
  const hasControllers = hasEtcdControllers(boot.version);
  if (hasControllers) checkBootstrap(boot);
  else requireWaiting(boot);
  const upload = uploads.get(boot);
  if (upload === undefined && !hasControllers) {
    throw new CodedError("failedPrecondition", "no etcd snapshot was uploaded");
  }
  uploads.delete(boot);
  if (!upload?.isDatabase || !upload.hasChecksum && !recoverSkipHashCheck) {
    // Talos acknowledges the call before it reads the snapshot.
    return hasControllers
      ? setMembership(boot, "joining", "failed to recover etcd from the snapshot: invalid database")
      : setService(boot, "etcd", "Failed", "the snapshot cannot be restored");
  }
  const { etcd } = clusterOf(boot);
  if (etcd.members().some(({ id }) => etcd.isRunning(id))) {
    throw new CodedError(
      "internal",
      "a member of the old etcd runs: real machines would have two clusters now",
    );
  }
  // Members that are powered off find out at their next start that they were removed.
  for (const { id } of etcd.members()) etcd.lose(id);
  await upload.restore();
  bootstrapEtcd(boot);
}
