// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service of the Talos discovery protocol. @module */

import { durationMs } from "@bufbuild/protobuf/wkt";
import { parseIpv4, parseIpv6 } from "../../../link/addresses.ts";
import { Cluster } from "../../../proto/gen/talos/discovery_pb.ts";
import { implementService, type Service } from "../../../lib/rpc/grpc/service.ts";
import type { Authorize } from "./callers.ts";
import type { AffiliateTable } from "./table.ts";
import type { Watchers } from "./watchers.ts";

export interface DiscoveryServiceOptions {
  readonly table: AffiliateTable;
  readonly watchers: Watchers;
  readonly authorize: Authorize;
  /** Talos offers this address to its KubeSpan peers, which cannot reach a tunnel address. */
  readonly reportsClientIp: boolean;
}

/** Creates the service for one listener. */
export function discoveryService(
  { table, watchers, authorize, reportsClientIp }: DiscoveryServiceOptions,
): Service {
  return implementService(Cluster, {
    hello: ({ clusterId }, { remoteAddress }) => {
      authorize(clusterId, remoteAddress);
      return reportsClientIp ? { clientIp: addressBytes(remoteAddress) } : {};
    },
    affiliateUpdate: (request, { remoteAddress }) => {
      table.update(authorize(request.clusterId, remoteAddress), {
        id: request.affiliateId,
        data: request.affiliateData,
        endpoints: request.affiliateEndpoints,
        ttlMs: request.ttl === undefined ? 0 : durationMs(request.ttl),
      });
      return {};
    },
    affiliateDelete: ({ clusterId, affiliateId }, { remoteAddress }) => {
      table.delete(authorize(clusterId, remoteAddress), affiliateId);
      return {};
    },
    list: ({ clusterId }, { remoteAddress }) => ({
      affiliates: table.list(authorize(clusterId, remoteAddress)),
    }),
    async *watch({ clusterId }, call) {
      const cluster = authorize(clusterId, call.remoteAddress);
      for await (const message of watchers.watch(table, cluster, (end) => call.onCancel(end))) {
        // The machine may have left the cluster since the watch began.
        authorize(clusterId, call.remoteAddress);
        yield message;
      }
    },
  });
}

/** A dual-stack listener reports an IPv4 client as an IPv4-mapped IPv6 address. */
function addressBytes(address: string): Uint8Array {
  return parseIpv4(address.replace(/^::ffff:/, "")) ?? parseIpv6(address) ?? new Uint8Array();
}
