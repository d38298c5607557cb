// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the EtcdMembershipStatus of Talos 1.15 and later. @module */

import {
  type MembershipStatusSpec,
  MembershipStatusSpecSchema,
} from "../proto/gen/talos/resource/etcd_pb.ts";
import { type Deadline, findOnMachine, type ResourceSource, specOf } from "./components.ts";

/** The state of a machine's membership; `undefined` on older Talos, and while etcd has no settings. */
export async function readMembershipStatus(
  state: ResourceSource,
  deadline: Deadline,
): Promise<MembershipStatusSpec | undefined> {
  const type = "EtcdMembershipStatuses.etcd.talos.dev";
  const status = await findOnMachine(state, ["etcd", type, "etcd"], deadline);
  return status && specOf(MembershipStatusSpecSchema, status);
}
