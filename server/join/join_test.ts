// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, notStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { LoadLevel } from "../../lib/base/overload.ts";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import type { MachineId } from "../../lib/base/ids.ts";
import { Secret } from "../../lib/base/redact.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { type StateCore } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import type { JoinRequest } from "../../link/provision/provision.ts";
import { NethelpersLinkType } from "../../proto/gen/talos/resource/enums_pb.ts";
import {
  ANNOTATION_FORCE_VALID_NODE_UNIQUE_TOKEN,
  ANNOTATION_RECLAIMED_WITHOUT_NODE_TOKEN,
  LABEL_CACHED_MACHINE,
} from "../../resources/labels.ts";
import { Link, LinkStatus, NodeUniqueToken } from "../../resources/link/link.ts";
import { JoinRefusal, MachineReadmission } from "../../resources/link/admission.ts";
import { TalosLinkStatus } from "../../resources/talos_cache/network.ts";
import { TalosSystemDisk } from "../../resources/talos_cache/hardware.ts";
import {
  createResource,
  decoded,
  peekResource,
  putResource,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import { type Fixture, ID, join, requestOf, startFixture } from "./testing_join.ts";

const TOKEN = JSON.stringify({ Fingerprint: "f", Token: "node-token" });

const CARD = "525400000001";
const STRANGE_CARD = "525400000009";

/** Writes the data that a Talos API session with a machine would have stored. */
async function putCopies(state: StateCore, { isInstalled }: { readonly isInstalled: boolean }) {
  const labels = { [LABEL_CACHED_MACHINE]: ID };
  await putResource(state, TalosLinkStatus, {
    id: `${ID}/eth0`,
    labels,
    spec: { type: NethelpersLinkType.LINK_ETHER, hardwareAddr: Uint8Array.fromHex(CARD) },
  });
  if (!isInstalled) return;
  const spec = { diskId: "vda", devPath: "/dev/vda" };
  await putResource(state, TalosSystemDisk, { id: `${ID}/system-disk`, labels, spec });
}

/** Resolves once the Link has another key. An inspection ends after the request that started it. */
async function taken({ state }: Fixture, publicKey: string): Promise<void> {
  const ref = refOf(Link, ID);
  const signal = AbortSignal.timeout(60_000);
  while (peekResource(state, Link, ID)?.spec.nodePublicKey !== publicKey) {
    for await (const _ of await state.watch(ref, { signal })) break;
  }
}

/** Resolves once a refusal is published. */
async function refused({ state }: Fixture): Promise<string> {
  const signal = AbortSignal.timeout(60_000);
  for await (const events of await state.watch(refOf(JoinRefusal, ID), { signal })) {
    const last = events.at(-1);
    if (last !== undefined && last.type !== "destroyed") {
      return decoded(JoinRefusal, last.resource).spec.reason;
    }
  }
  throw new Error("Nobody was refused");
}

Deno.test("a machine keeps its address over joins and boots", async () => {
  await using fixture = await startFixture();
  const first = await join(fixture, "boot-1");
  deepStrictEqual(await join(fixture, "boot-1"), first);
  fixture.silentMs = 600_000;
  deepStrictEqual(await join(fixture, "boot-2"), first);
  strictEqual(peekResource(fixture.state, Link, ID)?.spec.nodePublicKey, "boot-2");
  deepStrictEqual(fixture.counted, ["new", "sameKey", "returned"]);
});

Deno.test("an unverified machine with the UUID of a live machine changes nothing", async () => {
  await using fixture = await startFixture();
  await join(fixture, "alive");
  const before = peekResource(fixture.state, Link, ID);
  await rejects(join(fixture, "other-key"), (error) => codeOf(error) === "permissionDenied");
  deepStrictEqual(peekResource(fixture.state, Link, ID), before);
  // The refusal stays visible until the registered machine is admitted again.
  const refusal = peekResource(fixture.state, JoinRefusal, ID);
  match(refusal?.spec.reason ?? "", /^another machine with this UUID is connected/);
  strictEqual(refusal?.spec.remoteAddress, "198.51.100.7");
  await join(fixture, "alive");
  strictEqual(peekResource(fixture.state, JoinRefusal, ID), undefined);
});

Deno.test("requests with a wrong join token leave no trace in the state", async () => {
  await using fixture = await startFixture();
  await rejects(
    join(fixture, "boot-1", { joinToken: new Secret("wrong") }),
    (error) => codeOf(error) === "permissionDenied",
  );
  strictEqual(peekResource(fixture.state, JoinRefusal, ID), undefined);
  strictEqual(peekResource(fixture.state, Link, ID), undefined);
});

Deno.test("a client that exceeds the rate limit is throttled", async () => {
  await using fixture = await startFixture();
  await join(fixture, "boot-1");
  const codes: unknown[] = [];
  for (let number = 0; number < 1_200 && codes.length === 0; number++) {
    await join(fixture, "boot-1").catch((error) => codes.push(codeOf(error)));
  }
  deepStrictEqual(codes, ["resourceExhausted"]);
  // Other source addresses are not throttled.
  await join(fixture, "boot-1", { remoteAddress: "198.51.100.8" });
});

Deno.test("a flood with one UUID is refused before it queues for the machine's lock", async () => {
  await using fixture = await startFixture();
  await join(fixture, "boot-1");
  const { signal } = new AbortController();
  const order: unknown[] = [];
  await Promise.all(Array.from({ length: 1_200 }, async () => {
    try {
      await fixture.port.join(requestOf("boot-1"), { signal });
      order.push("joined");
    } catch (error) {
      order.push(codeOf(error));
    }
  }));
  strictEqual(order[0], "resourceExhausted");
  strictEqual(order.at(-1), "joined");
});

Deno.test("a token that survived a reboot is remembered, and no presented one is stored", async () => {
  await using fixture = await startFixture();
  await join(fixture, "boot-1");
  await putResource(fixture.state, NodeUniqueToken, { id: ID, spec: { token: TOKEN } });
  await join(fixture, "boot-2", { nodeToken: new Secret(TOKEN) });
  const link = peekResource(fixture.state, Link, ID);
  strictEqual(link?.metadata.annotations[ANNOTATION_FORCE_VALID_NODE_UNIQUE_TOKEN], "");

  // From here on silence is not enough for an unverified machine, which is quarantined.
  fixture.silentMs = 10_000_000;
  const other = new Secret(JSON.stringify({ Fingerprint: "f", Token: "impostor" }));
  await join(fixture, "boot-3", { nodeToken: other });
  fixture.show("boot-3", { isMember: false, cards: [STRANGE_CARD] });
  await refused(fixture);
  deepStrictEqual(fixture.dismissed, ["boot-3"]);
  await rejects(
    join(fixture, "boot-3", { nodeToken: other }),
    (error) => codeOf(error) === "permissionDenied",
  );
  strictEqual(peekResource(fixture.state, Link, ID)?.spec.nodePublicKey, "boot-2");
  strictEqual(peekResource(fixture.state, NodeUniqueToken, ID)?.spec.token, TOKEN);
  strictEqual(Deno.inspect(peekResource(fixture.state, Link, ID)).includes("impostor"), false);
});

Deno.test("a machine that reclaims the Link of a silent key is annotated with its own key", async () => {
  await using fixture = await startFixture();
  await join(fixture, "boot-1");
  fixture.silentMs = 600_000;
  await join(fixture, "boot-2");
  const link = peekResource(fixture.state, Link, ID);
  strictEqual(link?.metadata.annotations[ANNOTATION_RECLAIMED_WITHOUT_NODE_TOKEN], "boot-2");
  strictEqual(link?.spec.connected, false);
});

Deno.test("concurrent requests of one machine allocate one address", async () => {
  await using fixture = await startFixture();
  await putResource(fixture.state, LinkStatus, { id: ID, spec: { nodePublicKey: "boot-1" } });
  const replies = await Promise.all(Array.from({ length: 20 }, () => join(fixture, "boot-1")));
  strictEqual(new Set(replies.map(({ nodeAddressPrefix }) => nodeAddressPrefix)).size, 1);
  deepStrictEqual(fixture.counted.filter((verdict) => verdict === "new").length, 1);
});

Deno.test("concurrent writes of the link monitor are not lost and do not fail a join", async () => {
  await using fixture = await startFixture();
  await join(fixture, "boot-1");
  const old = peekResource(fixture.state, Link, ID);
  if (old === undefined) throw new Error("No link");
  fixture.silentMs = 600_000;
  const [, outcome] = await Promise.allSettled([
    join(fixture, "boot-2"),
    replaceResource(fixture.state, Link, old, {
      spec: { ...old.spec, connected: true, lastEndpoint: "203.0.113.9:1" },
    }),
  ]);
  const link = peekResource(fixture.state, Link, ID);
  strictEqual(link?.spec.nodePublicKey, "boot-2");
  strictEqual(link.spec.connected, false);
  // A concurrent write based on an old version must not have overwritten the key.
  strictEqual(
    outcome.status === "rejected"
      ? codeOf(outcome.reason)
      : link.spec.lastEndpoint === "203.0.113.9:1",
    outcome.status === "rejected" ? "conflict" : true,
  );
});

Deno.test("a machine that reboots before it is installed is back at once", async () => {
  await using fixture = await startFixture();
  const first = await join(fixture, "boot-1");
  await putCopies(fixture.state, { isInstalled: false });
  await putResource(fixture.state, NodeUniqueToken, { id: ID, spec: { token: TOKEN } });
  fixture.isAlive = false;
  const apart = await join(fixture, "boot-2");
  // The Link is not changed before the inspection ends.
  notStrictEqual(apart.nodeAddressPrefix, first.nodeAddressPrefix);
  strictEqual(peekResource(fixture.state, Link, ID)?.spec.nodePublicKey, "boot-1");
  fixture.show("boot-2", { isMember: false, cards: [CARD] });
  await taken(fixture, "boot-2");
  const link = peekResource(fixture.state, Link, ID);
  strictEqual(link?.spec.nodeSubnet, apart.nodeAddressPrefix);
  strictEqual(link.spec.lastEndpoint, "198.51.100.7:5");
  strictEqual(link.metadata.annotations[ANNOTATION_RECLAIMED_WITHOUT_NODE_TOKEN], "boot-2");
  deepStrictEqual(await join(fixture, "boot-2"), apart);
});

Deno.test("a wiped machine waits, and a readmission admits it immediately, one time only", async () => {
  await using fixture = await startFixture();
  await join(fixture, "boot-1");
  await putCopies(fixture.state, { isInstalled: true });
  await putResource(fixture.state, NodeUniqueToken, { id: ID, spec: { token: TOKEN } });
  fixture.isAlive = false;
  await join(fixture, "boot-2");
  fixture.show("boot-2", { isMember: false, cards: [CARD] });
  match(await refused(fixture), /readmit/);
  await createResource(fixture.state, MachineReadmission, ID, { spec: {} });
  await join(fixture, "boot-2");
  strictEqual(peekResource(fixture.state, MachineReadmission, ID), undefined);
  strictEqual(peekResource(fixture.state, JoinRefusal, ID), undefined);
  fixture.isAlive = true;
  await rejects(join(fixture, "boot-3"), (error) => codeOf(error) === "permissionDenied");
});

Deno.test("a readmission by UUID alone is audited, and can be limited to one address", async () => {
  await using fixture = await startFixture();
  const annotations = { "batuta.altlinux.org/readmit-from": "192.0.2.7" };
  await createResource(fixture.state, MachineReadmission, ID, { spec: {}, annotations });
  const from = (remoteAddress: string) =>
    join(fixture, "boot-1", { joinToken: new Secret(""), remoteAddress });
  await rejects(from("192.0.2.8"), (error) => codeOf(error) === "permissionDenied");
  await from("192.0.2.7");
  await join(fixture, "boot-1");
  deepStrictEqual(fixture.audited, [["192.0.2.7", "create", {
    readmission: { evidence: "uuid" },
  }]]);
});

Deno.test("a readmission expires", async () => {
  await using fixture = await startFixture();
  await join(fixture, "boot-1");
  const spec = { validFor: { seconds: -1n, nanos: 0 } };
  await createResource(fixture.state, MachineReadmission, ID, { spec });
  await rejects(join(fixture, "boot-2"), (error) => codeOf(error) === "permissionDenied");
});

Deno.test("while the store refuses writes, only a node token admits a new key", async () => {
  let isFull = false;
  const commit = () =>
    isFull ? Promise.reject(new CodedError("resourceExhausted", "full")) : Promise.resolve();
  await using fixture = await startFixture({ ...openMemoryStore(), immediate: false, commit });
  await join(fixture, "boot-1");
  await putResource(fixture.state, NodeUniqueToken, { id: ID, spec: { token: TOKEN } });
  await putResource(fixture.state, LinkStatus, { id: ID, spec: { nodePublicKey: "boot-2" } });
  await putResource(fixture.state, MachineReadmission, { id: ID, spec: {} });
  [isFull, fixture.silentMs, fixture.isAlive] = [true, 600_000, false];
  const ask = (key: string, more: Partial<JoinRequest>) =>
    fixture.port.join({ ...requestOf(key), ...more }, new AbortController());
  await rejects(ask("readmitted", {}), /admits only machines with a node token/);
  await ask("boot-2", { nodeToken: new Secret(TOKEN) });
  await rejects(ask("new", { machineId: ID.replace(/1$/, "2") as MachineId }), /admits only/);
  const links = fixture.state.snapshot(Link).map((raw) => decoded(Link, raw).spec.nodePublicKey);
  deepStrictEqual(links, ["boot-2"]);
});

Deno.test("a server that is behind postpones new machines, but admits those that it has", async () => {
  const load = new LoadLevel();
  load.add("lagging", 10_000);
  load.add("lagging", 10_000);
  await using fixture = await startFixture(openMemoryStore(), load);
  await join(fixture, "boot-1");
  const machineId = ID.replace(/1$/, "2") as MachineId;
  await putResource(fixture.state, LinkStatus, { id: machineId, spec: { nodePublicKey: "new" } });
  await rejects(join(fixture, "new", { machineId }), {
    code: "unavailable",
    message: /overloaded/,
  });
  await putResource(fixture.state, NodeUniqueToken, { id: ID, spec: { token: TOKEN } });
  fixture.isAlive = false;
  await join(fixture, "boot-2", { nodeToken: new Secret(TOKEN) });
  load.add("keepingUp", 100);
  await join(fixture, "new", { machineId });
  strictEqual(fixture.state.snapshot(Link).length, 2);
});
