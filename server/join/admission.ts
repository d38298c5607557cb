// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether to admit or refuse a machine's join request. The decision is a pure function.
 *
 * A join token admits a new machine. A join token and a UUID are not enough to take over the Link
 * of a running or installed machine, with its address, its name and, in a cluster, the secrets in
 * its configuration. A machine has a new WireGuard key at each boot, so it proves its identity with
 * the node token that the server wrote to its META partition, or before installation with its MAC
 * addresses. A request with another key than the Link's is decided by the first rule that applies:
 *
 * 1. It has the Link's node token: admit. For a cluster member, refuse it as a copy if the registered
 * machine still answers, and until an operator confirms it if it reports another UUID.
 *
 * 2. The registered machine still answers: refuse, because there are two machines.
 *
 * 3. An operator has readmitted the UUID: admit, once.
 *
 * 4. The Link has a node token and `nodeTokens.strict` is set: refuse.
 *
 * 5. The server has never read the registered machine's hardware: admit, because there is nothing
 * to protect.
 *
 * Otherwise the machine is unverified. The server quarantines it (`quarantine.ts`) and compares its
 * MAC addresses with the registered ones.
 *
 * With a matching MAC address, it is admitted at once if it has the cluster's certificate, or if
 * the registered machine is not installed, since such a machine loses its token at each reboot. An
 * installed machine keeps its token, so one without it was wiped or is an impostor: it is admitted
 * after `reclaimAfter`, which gives the real machine time to return. In a cluster only an operator
 * can admit it, because it would get secrets and its disk may hold data.
 *
 * Without a matching MAC address, only an operator can admit it, unless the registered machine is
 * neither installed nor in a cluster. Then it is admitted after `reclaimAfter`: it gains only a
 * name and an address, which any holder of a join token can get. This exception excludes UUIDs that
 * many boards share, because two such boards would become one machine.
 *
 * Operators override these rules. A revoked machine is refused, and its key is refused forever. If
 * a UUID is marked as shared, every unverified machine is inspected, and one with other MAC
 * addresses gets its own UUID.
 *
 * @module
 */

import type { MachineId } from "../../lib/base/ids.ts";
import type { Reason } from "../../lib/base/reason.ts";
import { type Claimant, describeClaim } from "../../resources/link/identity.ts";
import { JoinReason } from "../../resources/reasons/join.ts";
import type { TokenVerdict } from "./token_verdict.ts";

/** The facts about the machine that is registered with this UUID. */
export interface RegisteredMachine {
  /** The WireGuard key of the last admitted boot. */
  readonly publicKey: string;
  /** The Link is being deleted. */
  readonly tearingDown: boolean;
  /** The server has read the machine's MAC addresses. */
  readonly isSeen: boolean;
  /** The machine's node token persists: it reported a system disk, or rejoined with the token. */
  readonly isInstalled: boolean;
  /** The machine belongs to a cluster. */
  readonly isMember: boolean;
  /** An operator has readmitted this UUID. */
  readonly hasReadmission: boolean;
  /** The key that an operator revoked last. */
  readonly revokedKey?: string | undefined;
  /** An operator has reset the node token. */
  readonly isTokenReset?: boolean;
  /** An operator says that several boards have this UUID. */
  readonly isShared?: boolean;
  /** The UUID that its hardware reports, if that is not its ID. */
  readonly hardwareUuid?: string | undefined;
  /** Nothing shows that the last admitted boot has ended. */
  readonly mayBeRunning?: boolean;
  /** The keys of the machines that presented its node token while it answered. */
  readonly copyKeys?: readonly string[];
}

/**
 * The result of inspecting an unverified machine: a registered MAC address (`same`), that and the
 * cluster's certificate (`member`), other MAC addresses (`other`), or no answer (`hidden`).
 */
export type HardwareMatch = "same" | "member" | "other" | "hidden";

/** The facts that are known when a machine requests to join. */
export interface AdmissionFacts {
  readonly tokenVerdict: TokenVerdict;
  /** An operator has revoked this UUID. */
  readonly isRevoked?: boolean;
  /** The provider whose token is presented has wiped the machine, which counts as a readmission. */
  readonly isWiped?: boolean;
  /** An operator has readmitted this UUID, and no cluster has the machine. */
  readonly isReadmitted?: boolean;
  /** An operator has readmitted this UUID, and its cluster encrypts its disks. */
  readonly mayUnlock?: boolean;
  /** Absent for a machine that was never seen. */
  readonly link?: RegisteredMachine;
  /** The node token that the server assigned to this machine, absent when it assigned none. */
  readonly nodeToken?: string;
  /**
   * The time since the registered key's last handshake, in ms. `undefined` if it is unknown, which
   * counts as connected.
   */
  readonly silentMs: number | undefined;
  /** Whether the registered machine answers; absent until it was probed. */
  readonly isAlive?: boolean;
  /** Absent until the unverified machine was inspected. */
  readonly look?: HardwareMatch;
}

/** The part of a request that the decision depends on. */
export interface AdmissionRequest {
  /** Lower case with dashes. */
  readonly machineId: MachineId | string;
  /** The UUID that the machine reports; by default `machineId`. */
  readonly hardwareUuid?: string;
  readonly remoteAddress?: string;
  readonly publicKey: string;
  /** The random part of the presented node token; empty if the machine presented none. */
  readonly nodeToken: string;
}

/** The configurable admission rules. */
export interface AdmissionRules {
  /**
   * How long a key must be silent before it may be replaced without the node token, in ms; at least
   * 275,000.
   */
  readonly reclaimAfterMs: number;
  /** Refuses a wrong or missing node token even if the machine's hardware matches. */
  readonly strict: boolean;
}

/** Why a machine was refused. It is a metric label, so the set of values is fixed. */
export type RefusalReason =
  | "joinToken"
  | "revoked"
  | "commonUuid"
  | "tearingDown"
  | "nodeTokenAbsent"
  | "nodeTokenOther"
  | "otherHardware"
  | "keyAlive"
  | "copy"
  | "otherUuid";

/** How a machine was admitted. It is a metric label, so the set of values is fixed. */
export type AdmissionVerdict =
  | "new"
  | "sameKey"
  | "nodeToken"
  | "readmitted"
  | "returned"
  | "reclaimed";

/** The decision. */
export type Admission =
  | {
    readonly kind: "admit";
    readonly verdict: AdmissionVerdict;
    /** The machine proved that its token survives a reboot. */
    readonly markPersistent: boolean;
    /** The machine was admitted without its node token, so the old token becomes invalid. */
    readonly reclaimed: boolean;
  }
  | Reason & {
    readonly kind: "refuse";
    readonly reason: RefusalReason;
    readonly claimant?: Claimant;
  }
  /** The machine is another board with the same UUID, and gets a new UUID. */
  | { readonly kind: "rename" }
  /** The decision needs one more fact, which takes time to find out. */
  | {
    readonly kind: "ask";
    readonly fact: "isAlive" | "look";
    /** The probe delays a machine that has probably just rebooted. */
    readonly isUrgent?: boolean;
  };

/** Decides on one request. Pure: no I/O, no clock. */
export function decideAdmission(
  request: AdmissionRequest,
  facts: AdmissionFacts,
  rules: AdmissionRules,
): Admission {
  const { tokenVerdict, link, nodeToken } = facts;
  if (tokenVerdict.kind === "invalid" && !needsNoJoinToken(request, tokenVerdict, facts)) {
    // The join token of an encrypted member is on its locked disk. In quarantine it can reach the
    // KMS, and then it requests again with the token.
    const isLocked = tokenVerdict.isMissing === true && facts.mayUnlock === true;
    if (isLocked && facts.isRevoked !== true && facts.look === undefined) {
      return { kind: "ask", fact: "look" };
    }
    const reasonOf = tokenVerdict.hasEnded
      ? JoinReason.JoinTokenNoLongerValid
      : JoinReason.JoinTokenInvalid;
    return refuse("joinToken", reasonOf(tokenVerdict.reason));
  }
  if (facts.isRevoked === true) return refuseRevoked(request.machineId);
  if (link === undefined) return admit("new");
  if (link.tearingDown) {
    return refuse("tearingDown", JoinReason.MachineBeingRemoved());
  }
  if (link.revokedKey === request.publicKey) {
    return refuse("revoked", JoinReason.WireGuardKeyRevoked());
  }
  // A UUID is no secret, and the Link's labels may lead a machine class to give it cluster secrets.
  if (tokenVerdict.kind === "invalid" && !hasNodeToken(request, facts) && link.isSeen) {
    if (facts.look === undefined) return { kind: "ask", fact: "look" };
    if (facts.look === "other" || facts.look === "hidden") {
      return refuse("joinToken", JoinReason.JoinTokenInvalid(UNPROVEN_HARDWARE));
    }
  }
  const isAnotherBoot = link.publicKey !== request.publicKey;
  if (isAnotherBoot && hasNodeToken(request, facts) && link.isTokenReset !== true) {
    const objection = checkClaim(request, link, facts);
    if (objection !== undefined) return objection;
  }
  // The holder of the revoked key also has the node token and the cluster's certificate.
  if (link.revokedKey === link.publicKey) {
    return link.hasReadmission ? admit("readmitted") : refuseRevoked(request.machineId);
  }
  // The same boot as before: its node token may be assigned but not yet delivered.
  if (!isAnotherBoot) return admit("sameKey");
  if (request.nodeToken === nodeToken && link.isTokenReset !== true) return admit("nodeToken");
  if (link.isShared === true) {
    if (link.isSeen && facts.look === undefined) return { kind: "ask", fact: "look" };
    if (link.isSeen && facts.look === "other") return { kind: "rename" };
    // Boards that boot together would replace each other before any has reported its MAC addresses.
    if (!link.isSeen && (facts.silentMs ?? 0) < rules.reclaimAfterMs) {
      return refuse(
        "keyAlive",
        JoinReason.SharedUUIDPending(),
      );
    }
  }
  if (facts.silentMs === undefined) return refuseTwin(request.machineId);
  if (facts.isAlive === undefined) return { kind: "ask", fact: "isAlive" };
  if (facts.isAlive) return refuseTwin(request.machineId);
  if (link.hasReadmission || facts.isWiped === true) return admit("readmitted");
  if (rules.strict && nodeToken !== undefined) {
    return refuseToken(request, "strict");
  }
  if (!link.isSeen) return admit("returned");
  if (facts.look === undefined) return { kind: "ask", fact: "look" };
  const hasWaited = facts.silentMs >= rules.reclaimAfterMs;
  return decideByHardware(request, { ...facts, link, look: facts.look, hasWaited });
}

/**
 * A node token proves the disk, not the computer. A known copy stays refused while the member is off,
 * or each reboot of the member would hand it the tunnel.
 */
function checkClaim(
  { machineId, hardwareUuid: uuid = machineId, publicKey, remoteAddress = "" }: AdmissionRequest,
  link: RegisteredMachine,
  { isAlive }: AdmissionFacts,
): Admission | undefined {
  const refuseClaim = (isCopy: boolean): Admission => {
    const claimant = { uuid, publicKey, address: remoteAddress, isCopy };
    const reason = isCopy ? "copy" : "otherUuid";
    return { kind: "refuse", reason, claimant, ...describeClaim(machineId, claimant) };
  };
  if (link.copyKeys?.includes(publicKey)) return refuseClaim(true);
  const isMoved = uuid !== (link.hardwareUuid ?? machineId);
  if (!link.isMember || !isMoved && link.mayBeRunning !== true) return undefined;
  if (isAlive === undefined) return { kind: "ask", fact: "isAlive", isUrgent: !isMoved };
  return isAlive || isMoved ? refuseClaim(isAlive) : undefined;
}

/**
 * Installed images carry no join token, and older images carry one that may have ended since. Such a
 * machine is known by its node token. One that has lost it, or whose Link was deleted, needs an
 * operator's readmission. That alone is not enough for a cluster member, which is sent the cluster's
 * secrets: its configuration has a join token.
 */
function needsNoJoinToken(
  request: AdmissionRequest,
  { hasEnded = false, isMissing = false }: TokenVerdict & { readonly kind: "invalid" },
  facts: AdmissionFacts,
): boolean {
  return (hasEnded || isMissing) && hasNodeToken(request, facts) ||
    isMissing && facts.isReadmitted === true;
}

function hasNodeToken(request: AdmissionRequest, { link, nodeToken }: AdmissionFacts): boolean {
  return link !== undefined && Boolean(nodeToken) && request.nodeToken === nodeToken;
}

const UNPROVEN_HARDWARE =
  "the machine has no join token, and showed none of the MAC addresses registered for its UUID: " +
  "boot it from boot media with a join token";

/** Placeholder UUIDs of boards whose manufacturer set no unique UUID. */
const COMMON_UUIDS: ReadonlySet<string> = new Set([
  "00000000-0000-0000-0000-000000000000",
  "ffffffff-ffff-ffff-ffff-ffffffffffff",
  "03000200-0400-0500-0006-000700080009",
  "00020003-0004-0005-0006-000700080009",
  "12345678-1234-5678-90ab-cddeefaabbcc",
  "fefefefe-fefe-fefe-fefe-fefefefefefe",
]);

interface InspectedFacts extends AdmissionFacts {
  readonly link: RegisteredMachine;
  readonly look: HardwareMatch;
  readonly hasWaited: boolean;
}

/**
 * Decides by MAC addresses: the registered machine is silent, and the request has no valid node
 * token.
 */
function decideByHardware(
  request: AdmissionRequest,
  { link, nodeToken, look, hasWaited }: InspectedFacts,
): Admission {
  // Talos before 1.6 has no node token, so it cannot present one after an installation.
  const keepsToken = link.isInstalled && nodeToken !== undefined;
  if (look === "member") return admit("returned");
  if (look === "same") {
    if (!keepsToken) return admit("returned");
    if (link.isMember) return refuseToken(request, "inCluster");
    return hasWaited ? admit("reclaimed") : refuseToken(request);
  }
  if (keepsToken || link.isMember || COMMON_UUIDS.has(request.machineId)) {
    return refuseHardware(request.machineId, JoinReason.HardwareMismatch);
  }
  return hasWaited
    ? admit("reclaimed")
    : refuseHardware(request.machineId, JoinReason.HardwareChanged);
}

function refuseRevoked(machineId: string): Admission {
  return refuse("revoked", JoinReason.MachineRevoked(machineId));
}

function refuseTwin(machineId: string): Admission {
  const isCommon = COMMON_UUIDS.has(machineId);
  return refuse(
    isCommon ? "commonUuid" : "keyAlive",
    JoinReason.DuplicateUUID(machineId, isCommon),
  );
}

function refuseHardware(machineId: string, reasonOf: (id: string) => Reason): Admission {
  return refuse(COMMON_UUIDS.has(machineId) ? "commonUuid" : "otherHardware", reasonOf(machineId));
}

/** @param rule Why the machine is not admitted after `reclaimAfter`; absent if it is. */
function refuseToken(
  { machineId, nodeToken }: AdmissionRequest,
  rule?: "strict" | "inCluster",
): Admission {
  const hasToken = nodeToken !== "";
  return refuse(
    hasToken ? "nodeTokenOther" : "nodeTokenAbsent",
    rule === undefined
      ? JoinReason.NodeTokenLost(machineId, hasToken)
      : JoinReason.NodeTokenMismatch(machineId, hasToken, rule),
  );
}

/** Admissions without a node token. The machine has lost any token that it had. */
const WITHOUT_TOKEN: ReadonlySet<AdmissionVerdict> = new Set([
  "readmitted",
  "returned",
  "reclaimed",
]);

function admit(verdict: AdmissionVerdict): Admission {
  return {
    kind: "admit",
    verdict,
    markPersistent: verdict === "nodeToken",
    reclaimed: WITHOUT_TOKEN.has(verdict),
  };
}

function refuse(reason: RefusalReason, cause: Reason): Admission {
  return { kind: "refuse", reason, ...cause };
}
