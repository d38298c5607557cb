// SPDX-License-Identifier: AGPL-3.0-or-later

/** Serves a member's client port in the tunnel, as far as a compaction needs it. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { implementService } from "../../lib/rpc/grpc/service.ts";
import { createRpcServer } from "../../lib/rpc/server.ts";
import { isIssuedBy } from "../../lib/rpc/stream/client_certificate.ts";
import { pipeBoth } from "../../lib/rpc/stream/pipe.ts";
import type { ByteStream, IncomingStream } from "../../lib/rpc/stream/stream.ts";
import { wrapTlsServer } from "../../lib/rpc/stream/tls.ts";
import { KV } from "../../proto/gen/etcd/etcd_pb.ts";
import { issueMachineServerCertificate } from "../../talos/config/secrets/certificates.ts";
import type { Boot } from "../boot/boot.ts";
import { countCall } from "../machine_core.ts";
import { blocksServer } from "../network/server_access.ts";
import { hasEtcdControllers } from "../versions.ts";
import { ownEtcd } from "./member.ts";
import { listensEverywhere } from "./service_spec.ts";

const CLIENT_PORT = 2379;

/** Accepts clients until power-off. */
export async function serveEtcdClients(boot: Boot): Promise<void> {
  const { core, signal } = boot;
  const listenedAtBoot = listensEverywhere(boot);
  const isListening = (): boolean =>
    hasEtcdControllers(boot.version) ? listensEverywhere(boot) : listenedAtBoot;
  while (!signal.aborted) {
    await core.changed.until(() => boot.tunnel !== undefined && isListening(), signal);
    const { tunnel } = boot;
    if (tunnel === undefined) continue;
    const listener = await tunnel.net.listen(CLIENT_PORT);
    const open = new Set<ByteStream>();
    const accepting = (async () => {
      for await (const incoming of listener) {
        const { stream } = incoming;
        if (blocksServer(boot, tunnel.net, CLIENT_PORT)) {
          stream.close();
          continue;
        }
        open.add(stream);
        void serveClient(boot, incoming)
          .catch((error) => core.log.debug("client of an emulated etcd refused", { error }))
          .finally(() => {
            open.delete(stream);
            stream.close();
          });
      }
    })();
    try {
      await core.changed.until(() => boot.tunnel !== tunnel || !isListening(), signal);
    } finally {
      listener.close();
      for (const stream of open) stream.close();
      await accepting;
    }
  }
}

async function serveClient(boot: Boot, incoming: IncomingStream): Promise<void> {
  const { cluster: { databases, realDatabases, etcd }, id } = ownEtcd(boot);
  const stream = await authenticate(boot, incoming.stream);
  if (realDatabases?.dial) {
    return void await pipeBoth(stream, await realDatabases.dial(id), boot.signal);
  }
  const propose = async (): Promise<void> => {
    await databases.blocked(id);
    if (!etcd.hasQuorum()) throw new CodedError("unavailable", "etcdserver: no leader");
  };
  const service = implementService(KV, {
    range: async () => {
      await propose();
      return { header: { revision: databases.revision } };
    },
    compact: async ({ revision }) => {
      countCall(boot.core, "KV/Compact");
      await propose();
      databases.compactTo(revision);
      return {};
    },
  });
  await createRpcServer({ log: boot.core.log, services: [service] })
    .handle({ ...incoming, stream });
}

async function authenticate(
  { config, core, hostname }: Boot,
  stream: ByteStream,
): Promise<ByteStream> {
  const { crt: ca = "", key: caKey = "" } = config?.facts.etcdCa ?? {};
  const nowMs = core.clock.nowMs();
  const { crt: cert, key } = await issueMachineServerCertificate({ crt: ca, key: caKey }, {
    dnsNames: [hostname, "localhost"],
    nowMs,
  });
  const secure = await wrapTlsServer(stream, { cert, key, ca, requestClientCert: "require" });
  if (secure.peerCertificate && isIssuedBy(secure.peerCertificate, ca, nowMs)) return secure;
  secure.close();
  throw new CodedError("unauthenticated", "a client certificate of the etcd CA is required");
}
