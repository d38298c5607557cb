// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { checkEtcd, type EtcdPort } from "./etcd_check.ts";
import { create } from "@bufbuild/protobuf";
import { MachineSlotSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import { markUnavailable } from "../../safety/etcd/mutex.ts";
import { fakeEtcd, fakeTarget } from "../../safety/etcd/testing.ts";

/** The etcd member of each machine: `+` is healthy, `-` does not answer, `?` sees no leader. */
type Health = "+" | "-" | "?";

function etcdOf(health: readonly Health[], learners = 0): EtcdPort {
  return {
    etcdStatus: ({ machineId }) => {
      const own = health[Number(machineId)];
      return own === "-"
        ? Promise.reject(new CodedError("unavailable", "etcd is not running"))
        : Promise.resolve({
          memberId: BigInt(machineId) + 1n,
          leader: own === "+" ? 1n : 0n,
          isLearner: false,
          errors: [],
        });
    },
    etcdMembers: () =>
      Promise.resolve(
        Array.from({ length: health.length + learners }, (_, index) => ({
          id: BigInt(index) + 1n,
          hostname: "",
          isLearner: index >= health.length,
          peerUrls: [],
        })),
      ),
  };
}

async function answer(
  kind: "returned" | "leaves",
  health: readonly Health[],
  learners?: number,
  isReady = health[0] === "+",
): Promise<string> {
  const peers = health.map((_, index) => ({
    machineId: `${index}`,
    address: `fdae::${index + 2}`,
    boot: "boot-1",
  }));
  const question = { kind, machine: "0", isReady, peers, slots: [] } as const;
  const { signal } = new AbortController();
  return (await checkEtcd(etcdOf(health, learners), question, { signal }))?.reason ?? "yes";
}

/** Whether machine 0 may get a slot with these etcd members. */
const LEAVING: readonly (readonly [string, boolean])[] = [
  ["+", true],
  ["++", true],
  ["+-", false],
  ["+++", true],
  ["++-", false],
  ["+++--", false],
  ["++++-", true],
  ["-++", true],
  // There is no quorum to lose, and the change may be what brings it back.
  ["?--", true],
  ["---", true],
];

for (const [health, may] of LEAVING) {
  Deno.test(`checkEtcd() ${may ? "spares" : "keeps"} the first member of ${health}`, async () => {
    const reason = await answer("leaves", [...health] as Health[]);
    strictEqual(reason === "yes", may, reason);
    if (!may) match(reason, /etcd would lose its quorum without 0/);
  });
}

Deno.test("checkEtcd() assigns no slot while a new member joins", async () => {
  match(await answer("leaves", ["+", "+", "+"], 1), /is joining/);
});

Deno.test("checkEtcd() keeps the slot until the rebooted member is healthy", async () => {
  match(await answer("returned", ["?", "+", "+"]), /not healthy yet/);
  strictEqual(await answer("returned", ["+", "+", "+"]), "yes");
});

Deno.test("checkEtcd() does not treat failed calls as a lost quorum", async () => {
  match(await answer("leaves", ["-", "-", "-"], 0, true), /no etcd member is reachable/);
});

Deno.test("checkEtcd() does not count a member that has a slot, or is about to reboot", async () => {
  const talos = fakeEtcd("a b c");
  const refusal = async (...holders: string[]) => {
    const slots = holders.map((machine) => create(MachineSlotSchema, { machine }));
    const question = {
      kind: "leaves",
      machine: "a",
      peers: [..."abc"].map(fakeTarget),
      slots,
    } as const;
    return (await checkEtcd(talos, question, new AbortController()))?.reasonCode;
  };
  strictEqual(await refusal(), undefined);
  strictEqual(await refusal("b"), "EtcdQuorumAtRisk");
  markUnavailable(talos, { machine: "b", isPending: () => true });
  strictEqual(await refusal(), "EtcdQuorumAtRisk");
});
