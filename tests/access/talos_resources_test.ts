// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

// Which resources and logs of an emulated machine the Talos proxy passes on, and to whom.

import { deepStrictEqual } from "node:assert/strict";
import { withControlPlanes } from "../../lab/testing_control_plane.ts";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import type { Channel } from "../../lib/rpc/client.ts";
import { encodeMessage } from "../../lib/rpc/grpc/service.ts";
import { ListRequestSchema } from "../../proto/gen/cosi/resource_pb.ts";
import { LogKind, LogsRequestSchema } from "../../proto/gen/talos/machine_pb.ts";
import { repliesOf } from "../../server/proxy/talos/secrets.ts";

const ROLES = ["Reader", "Operator", "Admin"];

/** The lowest role that gets replies, or "denied" if no role does. */
async function lowestRole(channel: Channel, path: string, request: Uint8Array): Promise<string> {
  for (const role of ROLES) {
    const replies = async () =>
      await Array.fromAsync(repliesOf({
        channel,
        path,
        request,
        options: { metadata: { "talos-role": "os:reader" } },
        known: () => [],
        requireRole(needed) {
          if (ROLES.indexOf(role) >= ROLES.indexOf(needed)) return;
          throw new CodedError("permissionDenied", `needs ${needed}`);
        },
      }));
    try {
      await replies();
      return role;
    } catch (error) {
      if (codeOf(error) !== "permissionDenied") throw error;
    }
  }
  return "denied";
}

const READERS = {
  "k8s StaticPodStatuses.kubernetes.talos.dev": "Reader",
  "k8s StaticPods.kubernetes.talos.dev": "Operator",
  "controlplane SchedulerConfigs.kubernetes.talos.dev": "Operator",
  "network ProbeSpecs.net.talos.dev": "Operator",
  "controlplane APIServerConfigs.kubernetes.talos.dev": "denied",
  "controlplane Manifests.kubernetes.talos.dev": "denied",
  "runtime MetaKeys.runtime.talos.dev": "denied",
  "config MachineConfigs.config.talos.dev": "denied",
};

for (const talosVersion of ["v1.14.9", "v1.15.0"]) {
  Deno.test(`each role reads its resources of Talos ${talosVersion}, and no more`, () =>
    withControlPlanes({ talosVersion }, async ({ first }) => {
      const channel = await first.connect("os:impersonator");
      const etcd = talosVersion === "v1.15.0" ? "Operator" : "denied";
      const expected = { ...READERS, "etcd EtcdServiceSpecs.etcd.talos.dev": etcd };
      const found: Record<string, string> = {};
      for (const kind of Object.keys(expected)) {
        const [namespace = "", type = ""] = kind.split(" ");
        const request = encodeMessage(ListRequestSchema, { namespace, type });
        found[kind] = await lowestRole(channel, "/cosi.resource.State/List", request);
      }
      deepStrictEqual(found, expected);
      const logs = [LogKind.SERVICE, LogKind.VM].map((kind) => {
        const request = encodeMessage(LogsRequestSchema, { namespace: "system", id: "apid", kind });
        return lowestRole(channel, "/machine.MachineService/Logs", request);
      });
      deepStrictEqual(await Promise.all(logs), ["Reader", "Admin"]);
    }));
}
