// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Handles join requests: reads the facts, asks `admission.ts` for a decision, and writes the Link.
 *
 * @module
 */

import type { LoadLevel } from "../../lib/base/overload.ts";
import type { AuditAction } from "../../access/audit/event.ts";
import type { Clock } from "../../lib/base/clock.ts";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import { createKeyedLock } from "../../lib/base/keyed_lock.ts";
import { retryOnConflict } from "../../lib/base/retry.ts";
import type { Logger } from "../../lib/base/log.ts";
import { refOf, type Resource } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { decoded, peekResource } from "../../lib/cosi/typed.ts";
import { type RandomBytes, SERVER_ADDRESS } from "../../link/addresses.ts";
import type { JoinPort, JoinReply } from "../../link/provision/provision.ts";
import { PEER_DOWN_MS } from "../../link/wireguard/messages.ts";
import { Link, LinkStatus, NodeUniqueToken } from "../../resources/link/link.ts";
import { type Address, addressFor } from "./address.ts";
import {
  type Admission,
  type AdmissionRules,
  type AdmissionVerdict,
  decideAdmission,
  type RefusalReason,
} from "./admission.ts";
import type { TokenVerdict } from "./token_verdict.ts";
import type { LinkMonitor } from "./link_monitor.ts";
import { type LinkRecord, writeLink } from "./link_record.ts";
import type { Quarantine, QuarantinedBoot } from "./quarantine.ts";
import { nodeTokenSecret } from "./node_token_value.ts";
import { ownUuid } from "./own_uuid.ts";
import {
  clusterCredentials,
  compareHardware,
  hasEncryptedDisks,
  hasReadmission,
  isMember,
  isReadmittedFrom,
  readRegisteredMachine,
} from "./registered_machine.ts";
import { createRateLimit } from "../../lib/base/rate_limit.ts";
import type { JoinRefusals } from "./refusals.ts";
import { isRevoked } from "./revocations.ts";
import { createTokenUses, type TokenUses } from "./token_uses.ts";
import { type AdmissionQueue, createAdmissionQueue } from "./admission_queue.ts";
import { type Claimants, createClaimants } from "./claimants.ts";
import { type IdentifiedRequest, identify } from "./identity.ts";
import type { Reconciler } from "../../lib/cosi/engine/reconciler.ts";
import { isWipedBy } from "./provided.ts";
import { deferring, isWriteRefused } from "../../lib/cosi/state/write_outage.ts";

/** Counts decisions, without tokens or machine IDs. */
export interface AdmissionMetrics {
  countAdmission(verdict: AdmissionVerdict): void;
  countRefusal(reason: RefusalReason | "rate" | "readOnly" | "overload"): void;
  countPersistenceMark(): void;
}

export interface JoinOptions {
  readonly state: StateCore;
  readonly monitor: Omit<LinkMonitor, "listUnanswered">;
  readonly rules: AdmissionRules;
  readonly serverPublicKey: string;
  /** `host:port` each, in the order of preference. */
  readonly serverEndpoints: readonly string[];
  readonly metrics: AdmissionMetrics;
  readonly refusals: JoinRefusals;
  readonly quarantine: Quarantine;
  /** Probes whether the registered machine answers. */
  readonly answers: (machineId: string, isUrgent?: boolean) => Promise<boolean>;
  /** Records an event in the audit log, with the machine's source address. */
  readonly audit: (address: string, action: AuditAction) => void;
  /** Slows down new machines. Registered ones are always admitted. */
  readonly load?: Pick<LoadLevel, "admitJoin">;
  readonly clock: Clock;
  readonly random: RandomBytes;
  readonly log: Logger;
}

/** A whole fleet may start at once behind one router or proxy, and each machine asks twice. */
const RATE = { burst: 20_000, perSecond: 50, sources: 10_000 } as const;

/** A lower limit per source address and UUID, because such requests are processed serially. */
const RATE_OF_A_MACHINE = { ...RATE, burst: 1_000 } as const;

/** Creates the handler of join requests for the SideroLink provision service. */
export function createJoinPort(
  options: JoinOptions,
): JoinPort & Pick<AdmissionQueue, "run"> & { readonly claimants: Reconciler } {
  const { state, monitor, metrics, log, rules, clock, quarantine } = options;
  // Each request of a machine must see the writes of the previous one.
  const withMachineLock = createKeyedLock();
  const books = { ...options, uses: createTokenUses(state), claimants: createClaimants(options) };
  const mayAsk = createRateLimit({ ...RATE, clock });
  const mayAskFor = createRateLimit({ ...RATE_OF_A_MACHINE, clock });
  const take = (request: IdentifiedRequest, findings: Findings): Promise<Outcome> =>
    withMachineLock(request.machineId, async () => {
      const onSeen = () => void takeAgain(request);
      const outcome = await retryOnConflict(() => admit(request, findings, onSeen, books));
      if (outcome.kind === "refused") {
        if (isTemporaryRefusal(outcome)) line.add(request);
        else {
          line.leave(request.publicKey);
          await quarantine.dismiss(request.publicKey);
        }
        throw await recordRefusal(request, outcome, options);
      }
      if (outcome.kind !== "admitted") return outcome;
      line.leave(request.publicKey);
      quarantine.release(request.publicKey);
      metrics.countAdmission(outcome.verdict);
      if (outcome.verdict !== "sameKey") {
        log.info("machine admitted", { machine: request.machineId, reason: outcome.verdict });
      }
      await options.refusals.clear(request.machineId);
      monitor.expect(request.machineId, request.publicKey, outcome.verdict === "sameKey");
      return outcome;
    });
  const takeFully = async (request: IdentifiedRequest): Promise<Outcome> => {
    const outcome = await take(request, {});
    if (outcome.kind !== "ask") return outcome;
    // The probe runs outside the per-machine lock, so that the registered machine's requests do not
    // wait.
    const isAlive = await options.answers(request.machineId, outcome.isUrgent);
    return await take(request, { isAlive });
  };
  /** Decides again after an inspection, so that the machine need not repeat its request. */
  const takeAgain = async (request: IdentifiedRequest): Promise<void> => {
    try {
      await takeFully(request);
    } catch (error) {
      // A refusal is already published as a resource, so it is not logged here.
      if (codeOf(error) === "permissionDenied" || isWriteRefused(error)) return;
      log.warn("machine not admitted", { machine: request.machineId, error });
    }
  };
  const line = createAdmissionQueue({
    situation: (machineId) => {
      const hasWaited = (monitor.silentMs(machineId) ?? 0) >= rules.reclaimAfterMs;
      return `${hasReadmission(state, machineId, clock.nowMs())} ${hasWaited} ${
        isRevoked(state, machineId)
      }`;
    },
    take: takeAgain,
    dismiss: quarantine.dismiss,
    clock,
  });
  return {
    run: line.run,
    claimants: books.claimants,
    join: async (received, { signal }) => {
      // Checked before the lock is taken: a flood of requests with one UUID must not queue.
      const { remoteAddress, machineId } = received;
      if (!mayAskFor(`${remoteAddress} ${machineId}`) || !mayAsk(remoteAddress)) {
        metrics.countRefusal("rate");
        throw new CodedError(
          "resourceExhausted",
          "Cannot join: too many requests, try later (the server limits join requests per address and per machine)",
        );
      }
      const request = identify(state, received, clock.nowMs());
      const outcome = await takeFully(request).catch((error) => {
        if (!isWriteRefused(error)) throw error;
        metrics.countRefusal("readOnly");
        const why = "while it cannot write its state, it admits only machines with a node token";
        throw new CodedError("unavailable", `Cannot join: the server refuses for now: ${why}`);
      });
      if (outcome.kind === "ask" || outcome.kind === "refused") {
        throw new CodedError(
          "unavailable",
          "Cannot join: try again; the server cannot admit the machine right now",
        );
      }
      if (outcome.kind === "admitted") await waitForPeer(state, request, signal);
      return replyTo(outcome.address, options);
    },
  };
}

/** The result of processing a join request. */
type Outcome =
  | { readonly kind: "admitted"; readonly address: Address; readonly verdict: AdmissionVerdict }
  /** The machine is in quarantine, with a temporary address. */
  | { readonly kind: "visiting"; readonly address: Address }
  | { readonly kind: "ask"; readonly isUrgent?: boolean | undefined }
  | {
    readonly kind: "refused";
    readonly refusal: Refusal;
    readonly visit: QuarantinedBoot | undefined;
    /** The machine has no token that this server issued. */
    readonly isUnauthenticated: boolean;
  };

type Refusal = Admission & { readonly kind: "refuse" };

/** Whether the refusal is temporary: a machine with matching hardware may be admitted later. */
function isTemporaryRefusal({ refusal, visit }: Outcome & { readonly kind: "refused" }): boolean {
  return visit !== undefined &&
    (refusal.reason === "nodeTokenAbsent" || refusal.reason === "nodeTokenOther");
}

/** The results of probes that a decision needed. */
interface Findings {
  isAlive?: boolean;
}

/** The maximum number of attempts when the Link is modified concurrently. */
const ATTEMPTS = 5;

/** Decides on a request and writes the Link. Retries if the Link changed in the meantime. */
async function admit(
  request: IdentifiedRequest,
  findings: Findings,
  onSeen: () => void,
  options: JoinOptions & { readonly uses: TokenUses; readonly claimants: Claimants },
): Promise<Outcome> {
  const { state, quarantine, uses } = options;
  const { machineId, publicKey } = request;
  let visit: QuarantinedBoot | undefined;
  for (let attempt = 1;; attempt++) {
    const verdict = uses.judge(request, options.clock.nowMs());
    const link = peekResource(state, Link, machineId);
    const admission = decide(request, verdict, link, { ...findings, visit }, options);
    switch (admission.kind) {
      case "refuse": {
        if (link && admission.claimant) await options.claimants.record(link, admission.claimant);
        const isUnauthenticated = verdict.kind === "invalid" && verdict.hasEnded !== true &&
          admission.reason === "joinToken";
        return { kind: "refused", refusal: admission, visit, isUnauthenticated };
      }
      case "rename": {
        if (visit?.seen === undefined) return { kind: "ask" };
        const id = ownUuid(machineId, visit.seen.cards);
        options.log.info(
          "assigning a new UUID to a machine with a shared UUID (another machine reports the same one)",
          { machine: machineId, id },
        );
        await quarantine.rename(publicKey, id);
        await options.refusals.clear(machineId);
        return { kind: "visiting", address: visit.address };
      }
      case "ask":
        if (admission.fact === "isAlive") return { kind: "ask", isUrgent: admission.isUrgent };
        visit = await quarantine.visit({
          machineId,
          publicKey,
          newAddress: () => addressFor(request.overGrpc, undefined, options),
          credentials: clusterCredentials(state, machineId),
          onSeen,
        });
        if (visit.seen === undefined) return { kind: "visiting", address: visit.address };
        continue;
      case "admit":
    }
    if (link === undefined) limitNewMachines(publicKey, options);
    // A machine that presents its key or its node token does not use up the join token.
    if (admission.verdict === "new" || admission.reclaimed) await uses.record(request, verdict);
    // The machine keeps the address that it already has.
    const before = quarantine.find(publicKey) ?? (link && {
      subnet: link.spec.nodeSubnet,
      virtualEndpoint: link.spec.virtualAddrport,
    });
    const address = addressFor(request.overGrpc, before, options);
    const lastEndpoint = await quarantine.endpointOf(publicKey);
    const record = { request, verdict, admission, link, address, lastEndpoint };
    // Such a machine is admitted while the store refuses writes: after a crash it proves itself again.
    const isProved = admission.verdict === "nodeToken" || admission.verdict === "sameKey";
    const isReadmission = (admission.verdict === "new" || admission.verdict === "readmitted") &&
      hasReadmission(state, machineId, options.clock.nowMs());
    try {
      await writeLink(record, isProved ? { ...options, state: deferring(state) } : options);
      if (isReadmission) options.audit(request.remoteAddress, readmissionEvent(record, visit));
      return { kind: "admitted", address, verdict: admission.verdict };
    } catch (error) {
      const isVoid = codeOf(error) === "conflict" || codeOf(error) === "alreadyExists";
      if (!isVoid || attempt >= ATTEMPTS) throw error;
    }
  }
}

/** Throws `unavailable` while the server is behind, so that the machine asks again later. */
function limitNewMachines(publicKey: string, { quarantine, load, metrics }: JoinOptions): void {
  // A machine in quarantine has its reply already, and would not ask again.
  if (quarantine.find(publicKey) !== undefined || load?.admitJoin() !== false) return;
  metrics.countRefusal("overload");
  const why = "the server is overloaded, and admits new machines slowly";
  throw new CodedError("unavailable", `Cannot join: try again; ${why}`);
}

/** The audit event for a used readmission, with the evidence that identified the machine. */
function readmissionEvent(
  { request, verdict, link }: LinkRecord,
  visit?: QuarantinedBoot,
): AuditAction {
  const withoutToken = visit?.seen === undefined ? "uuid" : "macAddress";
  return {
    type: link === undefined ? "create" : "update",
    resourceType: Link.type,
    resourceId: request.machineId,
    details: { readmission: { evidence: verdict.kind === "invalid" ? withoutToken : "joinToken" } },
  };
}

async function recordRefusal(
  { machineId, remoteAddress }: IdentifiedRequest,
  { refusal, isUnauthenticated }: Outcome & { readonly kind: "refused" },
  { metrics, log, refusals }: JoinOptions,
): Promise<CodedError> {
  const { reason, message } = refusal;
  metrics.countRefusal(reason);
  log.info("machine refused", { machine: machineId, reason });
  if (isUnauthenticated) await refusals.recordUnauthenticated(refusal, remoteAddress);
  else await refusals.record(machineId, refusal, remoteAddress);
  return new CodedError("permissionDenied", `Cannot join: ${message}`);
}

function decide(
  request: IdentifiedRequest,
  tokenVerdict: TokenVerdict,
  link: Resource<typeof Link> | undefined,
  { isAlive, visit }: Findings & { readonly visit: QuarantinedBoot | undefined },
  { state, monitor, rules, clock }: JoinOptions,
): Admission {
  const { machineId } = request;
  const stored = peekResource(state, NodeUniqueToken, machineId)?.spec.token;
  const silentMs = monitor.silentMs(machineId);
  // A key without a handshake for this long is down, so no probe is needed.
  const isDown = silentMs !== undefined && silentMs >= PEER_DOWN_MS ? false : undefined;
  const alive = isAlive ?? isDown;
  const isReadmitted = tokenVerdict.kind === "invalid" &&
    hasReadmission(state, machineId, clock.nowMs()) &&
    isReadmittedFrom(state, machineId, request.remoteAddress);
  return decideAdmission(
    { ...request, nodeToken: nodeTokenSecret(request.nodeToken.reveal()) },
    {
      tokenVerdict,
      isRevoked: isRevoked(state, machineId),
      isReadmitted: isReadmitted && !isMember(state, machineId),
      mayUnlock: isReadmitted && hasEncryptedDisks(state, machineId),
      isWiped: tokenVerdict.kind === "provider" &&
        isWipedBy(state, machineId, tokenVerdict.providerId),
      silentMs,
      ...(alive === undefined ? {} : { isAlive: alive }),
      ...(stored === undefined ? {} : { nodeToken: nodeTokenSecret(stored) }),
      ...(link === undefined ? {} : { link: readRegisteredMachine(state, link, clock.nowMs()) }),
      ...(visit?.seen === undefined ? {} : { look: compareHardware(state, machineId, visit.seen) }),
    },
    rules,
  );
}

/** How long the reply waits for the WireGuard peer; the machine would otherwise retry after 5 s. */
const PEER_WAIT_MS = 4_000;

/** Waits until the device knows the machine's key, so that its first handshake is answered. */
async function waitForPeer(
  state: StateCore,
  { machineId, publicKey }: IdentifiedRequest,
  signal: AbortSignal,
): Promise<void> {
  const isThere = (): boolean =>
    peekResource(state, LinkStatus, machineId)?.spec.nodePublicKey === publicKey;
  if (isThere()) return;
  const bounded = AbortSignal.any([signal, AbortSignal.timeout(PEER_WAIT_MS)]);
  try {
    const watch = await state.watch(refOf(LinkStatus, machineId), { signal: bounded });
    for await (const events of watch) {
      const last = events.at(-1);
      if (last === undefined || last.type === "destroyed") continue;
      if (decoded(LinkStatus, last.resource).spec.nodePublicKey === publicKey) return;
    }
  } catch (error) {
    if (codeOf(error) !== "cancelled") throw error;
  }
}

function replyTo(
  { subnet, virtualEndpoint }: Address,
  { serverEndpoints, serverPublicKey }: JoinOptions,
): JoinReply {
  return {
    serverEndpoints,
    serverPublicKey,
    serverAddress: SERVER_ADDRESS,
    nodeAddressPrefix: subnet,
    virtualEndpoint,
  };
}
