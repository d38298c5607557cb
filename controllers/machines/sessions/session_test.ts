// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { strictEqual } from "node:assert/strict";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import { newMetadata } from "../../../lib/cosi/typed.ts";
import { Link, LinkStatus } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { planTalosSession } from "./session.ts";

function resource<T extends ResourceType>(type: T, spec: MessageInitShape<T["schema"]>) {
  return { metadata: newMetadata(type, "m"), spec: create(type.schema, spec) } as Resource<T>;
}

const CASES = [
  ["follows a machine whose key the tunnel has", true, "boot-2", "follow"],
  ["does not dial before the tunnel has any key of it", true, undefined, "pause"],
  ["does not dial while the tunnel has the key of the boot before", true, "boot-1", "pause"],
  ["does not dial a machine that is away", false, "boot-2", "pause"],
] as const;

for (const [name, connected, nodePublicKey, action] of CASES) {
  Deno.test(`planTalosSession() ${name}`, () => {
    const plan = planTalosSession(resource(Machine, { managementAddress: "fdae::2", connected }), {
      clusterMachine: undefined,
      talosConfig: undefined,
      link: resource(Link, { nodePublicKey: "boot-2" }),
      peer: nodePublicKey && resource(LinkStatus, { nodePublicKey }),
    });
    strictEqual(plan.kind === "write" && plan.action?.kind, action);
  });
}
