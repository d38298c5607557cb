// SPDX-License-Identifier: AGPL-3.0-or-later

import { doesNotMatch, match, strictEqual } from "node:assert/strict";
import { ListResponseSchema, WatchResponseSchema } from "../../../proto/gen/cosi/resource_pb.ts";
import { LinkStatusSpecSchema } from "../../../proto/gen/talos/resource/network_pb.ts";
import { CACHED_TYPES } from "../../../resources/talos_cache/cached_types.ts";
import { TalosConfigHash } from "../../../resources/talos_cache/config.ts";
import { encodeMessage } from "../../../lib/rpc/grpc/service.ts";
import { cleanResources } from "./resource_secrets.ts";

const decoder = new TextDecoder();

Deno.test("cleanResources() redacts keys in a link's protobuf, YAML and previous version", () => {
  const wireguard = {
    privateKey: "hidden",
    peers: [{ publicKey: "shown", presharedKey: "hidden" }],
  };
  const protoSpec = encodeMessage(LinkStatusSpecSchema, { wireguard });
  const resource = { spec: { protoSpec, yamlSpec: JSON.stringify({ wireguard }) } };
  const reply = encodeMessage(WatchResponseSchema, {
    event: [{ resource, old: resource }, { resource: { spec: {} } }],
  });
  const text = decoder.decode(cleanResources(reply, "LinkStatuses.net.talos.dev", true));
  doesNotMatch(text, /hidden/);
  strictEqual(text.match(/shown/g)?.length, 4);
});

Deno.test("cleanResources() knows every copied type that the state API hides", () => {
  const reply = encodeMessage(ListResponseSchema, {
    resource: { spec: { yamlSpec: "a: jointoken=b\n" } },
  });
  for (const { type } of CACHED_TYPES.filter(({ access }) => access === "hidden")) {
    // Talos marks it as sensitive, so the proxy refuses it.
    if (type === TalosConfigHash.type) continue;
    match(decoder.decode(cleanResources(reply, type, false)), /jointoken=REDACTED/, type);
  }
});
