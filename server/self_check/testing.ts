// SPDX-License-Identifier: AGPL-3.0-or-later

/** A stored fleet for the tests of the server's own checks. @module */

import { virtualClock } from "../../lib/base/testing_clock.ts";
import { createState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER, LABEL_CONNECTED } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine } from "../../resources/machine/machine.ts";
import type { SelfCheck } from "./rounds.ts";

/** A running, disconnected member of the cluster `prod` by default. */
export interface Member {
  readonly address?: string;
  readonly cluster?: string;
  readonly connected?: boolean;
  readonly stage?: Stage;
  readonly isOverGrpc?: boolean;
}

export class Fleet {
  readonly clock = virtualClock();
  readonly state = createState({ store: openMemoryStore(), clock: this.clock }, []);

  /** Each letter is a machine. */
  async put(ids: string, member: Member = {}): Promise<this> {
    const { address = "192.0.2.7", cluster = "prod", connected = false, isOverGrpc } = member;
    for (const id of ids) {
      const path = isOverGrpc
        ? { remoteAddr: address, virtualAddrport: "[fdae::9]:50888" }
        : { lastEndpoint: `${address}:51820` };
      await putResource(this.state, Link, { id, spec: { connected, ...path } });
      await putResource(this.state, Machine, { id, spec: { connected } });
      await putResource(this.state, ClusterMachineStatus, {
        id,
        labels: { [LABEL_CLUSTER]: cluster, ...connected && { [LABEL_CONNECTED]: "" } },
        spec: { stage: member.stage ?? Stage.RUNNING },
      });
    }
    return this;
  }
}

/** The verdict of a check: a word, or the message followed by the machines. */
export async function verdictOf(check: SelfCheck): Promise<string> {
  const verdict = await check.run(new AbortController().signal);
  if (typeof verdict === "string") return verdict;
  return `${verdict.reason.message} [${verdict.machines.join("")}]${
    verdict.blocksJoins ? " blocks joins" : ""
  }`;
}
