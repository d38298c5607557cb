// SPDX-License-Identifier: AGPL-3.0-or-later

/** The EtcdMembershipStatus of Talos 1.15 and later. @module */

import { create } from "@bufbuild/protobuf";
import { EtcdMembershipPhase as Phase } from "../../proto/gen/talos/resource/enums_pb.ts";
import { MembershipStatusSpecSchema } from "../../proto/gen/talos/resource/etcd_pb.ts";
import type { Boot, EtcdPhase } from "../boot/boot.ts";
import { hasEtcdControllers } from "../versions.ts";

const PHASES: Readonly<Record<EtcdPhase, Phase>> = {
  joining: Phase.MEMBERSHIP_PHASE_JOINING,
  learner: Phase.MEMBERSHIP_PHASE_LEARNER,
  member: Phase.MEMBERSHIP_PHASE_MEMBER,
  left: Phase.MEMBERSHIP_PHASE_LEFT,
};

/** A phase that no release of Talos has. */
const UNKNOWN_PHASE: number = 99;

/** Publishes the phase of a machine's membership. Older versions of Talos have none. */
export function setMembership(boot: Boot, phase: EtcdPhase, error = ""): void {
  if (!hasEtcdControllers(boot.version)) return;
  const { disk, quirks, changed } = boot.core;
  boot.etcdPhase = phase;
  const spec = create(MembershipStatusSpecSchema, {
    phase: phase === "joining" && quirks.hasUnknownEtcdPhase ? UNKNOWN_PHASE : PHASES[phase],
    memberId: disk.etcdMemberId?.toString(16).padStart(16, "0") ?? "",
    error,
  });
  const type = "EtcdMembershipStatuses.etcd.talos.dev";
  boot.resources.put(type, "etcd", MembershipStatusSpecSchema, spec);
  changed.fire();
}

/** Whether a control plane waits for a bootstrap, or for an etcd to join. */
export function isWaitingForEtcd(boot: Boot): boolean {
  return hasEtcdControllers(boot.version)
    ? boot.etcdPhase === "joining"
    : boot.services.get("etcd")?.state === "Preparing";
}
