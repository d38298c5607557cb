// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import type { PeerConfig } from "../../link/peers.ts";
import { NethelpersLinkType } from "../../proto/gen/talos/resource/enums_pb.ts";
import { LinkStatusSpecSchema } from "../../proto/gen/talos/resource/network_pb.ts";
import type { TalosApi } from "../../talos/api.ts";
import { createQuarantine, type InspectionRequest, type Quarantine } from "./quarantine.ts";

const CARD = "525400000001";
const LINKS = [create(LinkStatusSpecSchema, {
  type: NethelpersLinkType.LINK_ETHER,
  hardwareAddr: Uint8Array.fromHex(CARD),
})];

interface Fixture {
  readonly quarantine: Quarantine;
  readonly peers: Map<string, PeerConfig>;
  readonly closed: string[];
  nowMs: number;
}

/** A quarantine with a fake clock, on which each sleep returns at once. */
function openRoom(links: TalosApi["links"]): Fixture {
  const peers = new Map<string, PeerConfig>();
  const fixture: Fixture = {
    peers,
    closed: [],
    nowMs: 0,
    quarantine: createQuarantine({
      peers: {
        put: (id, peer) => Promise.resolve(void peers.set(id, peer)),
        remove: (id) => Promise.resolve(void peers.delete(id)),
        stats: () => Promise.resolve(new Map()),
      },
      talos: { links, metaWrite: () => Promise.resolve() },
      closeSession: (id) => fixture.closed.push(id),
      clock: {
        nowMs: () => fixture.nowMs,
        sleep: (ms) => {
          fixture.nowMs += ms;
          return Promise.resolve();
        },
      },
      signal: new AbortController().signal,
    }),
  };
  return fixture;
}

let count = 0;

/** Quarantines a boot, and resolves when its inspection has ended. */
async function visit({ quarantine }: Fixture, publicKey: string): Promise<void> {
  const over = Promise.withResolvers<void>();
  const { seen } = await quarantine.visit(requestOf(publicKey, over.resolve));
  strictEqual(seen, undefined);
  await over.promise;
}

function requestOf(publicKey: string, onSeen = () => {}): InspectionRequest {
  return {
    machineId: `machine of ${publicKey}`,
    publicKey,
    newAddress: () => ({ subnet: `fdae::${++count}/64`, virtualEndpoint: "" }),
    onSeen,
  };
}

Deno.test("an unverified machine gets one address, and is called until it answers", async () => {
  let attempts = 0;
  const room = openRoom(({ credentials }) => {
    if (++attempts < 5) return Promise.reject(new CodedError("unavailable", "booting"));
    return Promise.resolve({ links: LINKS, isAuthenticated: credentials !== undefined });
  });
  await visit(room, "key");
  const { address, seen } = await room.quarantine.visit(requestOf("key"));
  deepStrictEqual(seen, { isMember: false, cards: [CARD] });
  deepStrictEqual(room.quarantine.find("key"), address);
  deepStrictEqual([...room.peers.values()], [{
    publicKey: "key",
    allowedIp: address.subnet.replace("/64", ""),
  }]);
  deepStrictEqual([attempts, room.closed.length], [5, 1]);
  strictEqual(room.quarantine.machineAt(address.subnet.replace("/64", "")), "machine of key");
  strictEqual(room.quarantine.machineAt("fdae::ffff"), undefined);
});

Deno.test("a machine that does not answer times out, and is inspected again much later", async () => {
  const room = openRoom(() => Promise.resolve({ links: [], isAuthenticated: false }));
  await visit(room, "key");
  deepStrictEqual((await room.quarantine.visit(requestOf("key"))).seen, {
    isMember: false,
    cards: [],
  });
  await room.quarantine.dismiss("key");
  strictEqual(room.quarantine.find("key"), undefined);
  strictEqual(room.peers.size, 0);
  room.nowMs += 600_000;
  await visit(room, "key");
  strictEqual(room.peers.size, 1);
});

Deno.test("quarantined machines make room for others once they were inspected, and only then", async () => {
  let isAnswering = true;
  const room = openRoom(() =>
    isAnswering ? Promise.resolve({ links: LINKS, isAuthenticated: false }) : new Promise(() => {})
  );
  await visit(room, "first");
  isAnswering = false;
  for (let number = 0; number < 2_000; number++) {
    await room.quarantine.visit(requestOf(`${number}`));
  }
  strictEqual(room.quarantine.find("first"), undefined);
  strictEqual(room.peers.size, 2_000);
  await rejects(
    room.quarantine.visit(requestOf("one too many")),
    (error) => codeOf(error) === "resourceExhausted",
  );
});
