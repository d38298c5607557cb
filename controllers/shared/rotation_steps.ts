// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The steps of a CA rotation, and which CA issues certificates and which is trusted in each step.
 *
 * Machines in adjacent steps can always authenticate each other, and a step starts only after every
 * machine has completed the previous one. The server follows the same steps through ClusterSecrets.
 *
 * @module
 */

import type { Found } from "../../lib/cosi/inputs.ts";
import type { Desired } from "../../lib/cosi/plan.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { RotationStep } from "../../proto/gen/batuta/controller_state_pb.ts";
import {
  type ClusterSecretsSpec,
  type ClusterSecretsSpec_Certs_CA as StoredAuthority,
  SecretRotationSpec_Component as Component,
  SecretRotationSpec_Phase as Phase,
} from "../../proto/gen/omni/specs_pb.ts";
import type { ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import type { SecretRotation } from "../../resources/rotation/rotation.ts";
import {
  type Bundle,
  bundleOfSecrets,
  bundleToJson,
  type RotatableCa,
} from "../../talos/config/secrets/bundle.ts";
import type { CertificateAndKey } from "../../talos/config/secrets/pki.ts";

/** One step of a rotation. Its name is stored. */
export interface Step {
  readonly name: RotationStep;
  readonly phase: Phase;
  readonly words: string;
  /** The CA that needs this step; absent if both do. */
  readonly only?: RotatableCa;
}

/**
 * Workers get certificates from control planes, so those issue first.
 *
 * A worker's Talos API trusts the CAs that a control plane's trustd returned when the worker's
 * configuration last changed. So control planes accept and drop a Talos CA first.
 *
 * A kubelet keeps its old client certificate until its own machine drops the old CA, and an API server
 * that has dropped it refuses that certificate. So workers drop a Kubernetes CA first.
 */
const STEPS: readonly Step[] = [
  {
    name: RotationStep.ACCEPT_FIRST,
    phase: Phase.PRE_ROTATE,
    words: "control planes start to trust the new CA",
    only: "os",
  },
  {
    name: RotationStep.ACCEPT,
    phase: Phase.PRE_ROTATE,
    words: "all machines start to trust the new CA",
  },
  {
    name: RotationStep.ISSUE_FIRST,
    phase: Phase.ROTATE,
    words: "control planes switch to the new CA",
  },
  { name: RotationStep.ISSUE, phase: Phase.ROTATE, words: "workers switch to the new CA" },
  {
    name: RotationStep.DROP_FIRST,
    phase: Phase.POST_ROTATE,
    words: "workers stop trusting the old CA",
    only: "k8s",
  },
  {
    name: RotationStep.DROP_CONTROL_PLANES,
    phase: Phase.POST_ROTATE,
    words: "control planes stop trusting the old CA",
    only: "os",
  },
  {
    name: RotationStep.DROP,
    phase: Phase.POST_ROTATE,
    words: "all machines stop trusting the old CA",
  },
];

/** The steps of one CA's rotation in order; with `after`, only those that follow it. */
export function stepsOf(authority: RotatableCa, after?: Step): Step[] {
  return STEPS.slice(after === undefined ? 0 : STEPS.indexOf(after) + 1)
    .filter(({ only = authority }) => only === authority);
}

/** Certificates are backdated by this time to tolerate clock skew, in ms. */
export const CLOCK_LEEWAY_MS = 3_600_000;

/** A rotation that is under way. */
export interface Rotation {
  readonly authority: RotatableCa;
  readonly step: Step;
  readonly old: CertificateAndKey;
  readonly next: CertificateAndKey;
}

/** The step that a resource was written for. */
export function stepOf(
  resource: { spec: { rotationStep: RotationStep } } | undefined,
): Step | undefined {
  return STEPS.find(({ name }) => name === resource?.spec.rotationStep);
}

/** Reads the rotation from a SecretRotation; `undefined` if no rotation is in progress. */
export function rotationOf(stored: Found<typeof SecretRotation>): Rotation | undefined {
  const step = stepOf(stored);
  if (stored === undefined || step === undefined) return undefined;
  const { component, certs, extraCerts } = stored.spec;
  const authority = component === Component.TALOS_CA ? "os" : "k8s";
  const old = pairOf(certs?.[authority]);
  return { authority, step, old, next: pairOf(extraCerts?.[authority]) };
}

function pairOf(stored: StoredAuthority | undefined): CertificateAndKey {
  const decoder = new TextDecoder();
  return { crt: decoder.decode(stored?.crt), key: decoder.decode(stored?.key) };
}

/** A CA in the stored form. */
export function storedPair({ crt, key }: CertificateAndKey): { crt: Uint8Array; key: Uint8Array } {
  return { crt: new TextEncoder().encode(crt), key: new TextEncoder().encode(key) };
}

/** The secrets of a cluster for the step that it is in; between rotations they stay as they are. */
export function secretsDuring(
  stored: Found<typeof SecretRotation>,
  spec: ClusterSecretsSpec,
): Desired<typeof ClusterSecret> {
  const rotation = rotationOf(stored);
  if (rotation === undefined) return { spec: { ...spec, rotationStep: RotationStep.NONE } };
  const { authority, step, old, next } = rotation;
  const [issuing, other] = step.phase === Phase.PRE_ROTATE ? [old, next] : [next, old];
  const bundle = bundleOfSecrets(spec);
  const json = bundleToJson({ ...bundle, certs: { ...bundle.certs, [authority]: issuing } });
  const extraCerts = { [authority]: storedPair({ crt: other.crt, key: "" }) };
  return {
    spec: {
      rotationStep: step.name,
      data: new TextEncoder().encode(json),
      imported: spec.imported,
      ...(step.name === RotationStep.DROP ? {} : { extraCerts }),
    },
  };
}

/**
 * The secrets bundle for a machine's configuration, which depends on its role during a rotation.
 */
export function bundleOfMachine(
  secrets: Resource<typeof ClusterSecret>,
  isControlPlane: boolean,
): Bundle {
  const bundle = bundleOfSecrets(secrets.spec);
  const step = secrets.spec.rotationStep;
  const { accepted = {}, ...withoutAccepted } = bundle;
  if (isControlPlane) return step === RotationStep.DROP_CONTROL_PLANES ? withoutAccepted : bundle;
  if (step === RotationStep.ACCEPT_FIRST || step === RotationStep.DROP_FIRST) {
    return withoutAccepted;
  }
  if (step !== RotationStep.ISSUE_FIRST) return bundle;
  const { certs } = bundle;
  const authority = accepted.os === undefined ? "k8s" : "os";
  return {
    ...bundle,
    certs: { ...certs, [authority]: { crt: accepted[authority], key: "" } },
    accepted: { [authority]: certs[authority].crt },
  };
}
