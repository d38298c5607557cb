// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { fakeResource, startHarness } from "../../../lib/cosi/testing.ts";
import {
  ANNOTATION_FORCE_VALID_NODE_UNIQUE_TOKEN,
  ANNOTATION_RECLAIMED_WITHOUT_NODE_TOKEN,
  LABEL_CACHED_MACHINE,
} from "../../../resources/labels.ts";
import { NodeUniqueTokenStatusSpec_State as State } from "../../../proto/gen/omni/specs_pb.ts";
import { Link, NodeUniqueToken, NodeUniqueTokenStatus } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { TalosVersion } from "../../../resources/talos_cache/runtime.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { nodeTokenController, planNodeToken } from "./node_token.ts";
import { nodeTokenStatusController, planNodeTokenStatus } from "./node_token_status.ts";

const ID = "1d4f0c6e-0000-4000-8000-000000000001";
const COPY = { labels: { [LABEL_CACHED_MACHINE]: ID } };
const MACHINE = { managementAddress: "fdae::2", connected: true };

Deno.test("planNodeToken() gives no token to a machine that cannot keep one", () => {
  const facts = {
    link: fakeResource(Link, ID, { nodePublicKey: "k" }),
    current: undefined,
    version: fakeResource(TalosVersion, `${ID}/version`, { version: "v1.5.5" }),
    links: [],
    session: fakeResource(TalosSessionStatus, ID, { connected: true, boot: "k" }),
  };
  strictEqual(planNodeToken(fakeResource(Machine, ID, MACHINE), facts).kind, "destroy");
});

Deno.test("planNodeToken() makes no fingerprint before the links of this boot are known", () => {
  const plan = (connected: boolean, boot: string) =>
    planNodeToken(fakeResource(Machine, ID, MACHINE), {
      link: fakeResource(Link, ID, { nodePublicKey: "k" }),
      current: undefined,
      version: fakeResource(TalosVersion, `${ID}/version`, { version: "v1.12.0" }),
      links: [],
      session: fakeResource(TalosSessionStatus, ID, { connected, boot }),
    }).kind;
  deepStrictEqual([plan(false, "k"), plan(true, "boot before"), plan(true, "k")], [
    "wait",
    "wait",
    "write",
  ]);
});

Deno.test("planNodeTokenStatus() reports a token as persistent once it survived a reboot", () => {
  const link = fakeResource(Link, ID, { nodePublicKey: "k" }, {
    annotations: { [ANNOTATION_FORCE_VALID_NODE_UNIQUE_TOKEN]: "" },
  });
  const plan = planNodeTokenStatus(fakeResource(NodeUniqueToken, ID, {}), {
    link,
    status: undefined,
    target: undefined,
  });
  deepStrictEqual(plan, { kind: "write", spec: { state: State.PERSISTENT } });
});

Deno.test("a machine gets one token, written once, and a new one when it lost the old", async () => {
  const written: string[] = [];
  const assigned: string[] = [];
  let count = 0;
  await using harness = startHarness(
    nodeTokenController({
      newToken: () => `token-${++count}`,
      onTokenAssigned: (kind) => assigned.push(kind),
    }),
    nodeTokenStatusController({
      talos: {
        metaWrite: (_target, key, value) => {
          written.push(`${key} ${new TextDecoder().decode(value)}`);
          return Promise.resolve();
        },
      },
    }),
  );
  await harness.create(Link, ID, { nodePublicKey: "boot-1" });
  await harness.create(Machine, ID, MACHINE);
  await harness.create(TalosVersion, `${ID}/version`, { version: "v1.12.0" }, COPY);
  await harness.create(TalosSessionStatus, ID, { connected: true, boot: "boot-1" });
  await harness.eventually(
    NodeUniqueTokenStatus,
    ID,
    ({ spec }) => strictEqual(spec.state, State.EPHEMERAL),
  );
  await harness.restart();
  await harness.settled();
  strictEqual(written.length, 1);
  const first = await harness.find(NodeUniqueToken, ID);
  strictEqual(written[0], `16 ${first?.spec.token}`);
  strictEqual(JSON.parse(first?.spec.token ?? "").Token, "token-1");

  // The machine rejoined after the grace period, with another WireGuard key and without the token.
  await harness.update(Link, ID, { nodePublicKey: "boot-2" }, {
    annotations: { [ANNOTATION_RECLAIMED_WITHOUT_NODE_TOKEN]: "boot-2" },
  });
  await harness.update(TalosSessionStatus, ID, { connected: true, boot: "boot-2" });
  await harness.eventually(
    NodeUniqueTokenStatus,
    ID,
    ({ spec }) => strictEqual(spec.boot, "boot-2"),
  );
  await harness.settled();
  const second = await harness.find(NodeUniqueToken, ID);
  strictEqual(JSON.parse(second?.spec.token ?? "").Token, "token-2");
  strictEqual(written.at(-1), `16 ${second?.spec.token}`);
  strictEqual(written.length, 2);
  deepStrictEqual(assigned, ["first", "replacement"]);
});
