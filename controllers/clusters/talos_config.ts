// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Issues and renews the client certificate with which the server calls the Talos API of a cluster.
 *
 * @module
 */

import { X509Certificate } from "node:crypto";
import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { derived, type FactsOf, one, outside } from "../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../lib/cosi/plan.ts";
import { type Clock, validityOf } from "../../lib/base/clock.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { ClusterReason } from "../../resources/reasons/cluster.ts";
import { TalosConfig } from "../../resources/talos/talos_session.ts";
import { type Bundle, bundleOfSecrets, trustedCaPem } from "../../talos/config/secrets/bundle.ts";
import {
  CLIENT_LIFETIME_MS,
  issueTalosClientCertificate,
} from "../../talos/config/secrets/certificates.ts";
import { pemFromBase64, pemToBase64 } from "../../talos/config/secrets/pem.ts";
import { MACHINES_LEFT, planRelease } from "../shared/release.ts";
import { CLOCK_LEEWAY_MS } from "../shared/rotation_steps.ts";

function inputsOf(clock: Clock) {
  return {
    secrets: one(ClusterSecret),
    current: one(TalosConfig),
    /**
     * The remaining validity of the current certificate, in ms; absent if there is no certificate.
     */
    validForMs: derived(
      { current: one(TalosConfig), nowMs: outside(() => clock.nowMs()) },
      ({ current, nowMs }) =>
        current && Date.parse(new X509Certificate(pemFromBase64(current.spec.crt)).validTo) - nowMs,
    ),
    /** The present certificate was issued while the clock was ahead, or the clock is behind now. */
    isNotYetValid: derived(
      { current: one(TalosConfig), nowMs: outside(() => clock.nowMs()) },
      ({ current, nowMs }) =>
        current !== undefined &&
        Date.parse(new X509Certificate(pemFromBase64(current.spec.crt)).validFrom) > nowMs,
    ),
    machinesLeft: MACHINES_LEFT,
  };
}

/** The inputs of the decision, besides the cluster. */
export type TalosConfigFacts = FactsOf<ReturnType<typeof inputsOf>>;

/** The action that issues a certificate. */
export interface IssueClientCertificate {
  readonly bundle: Bundle;
}

/** A certificate in the last half of its life is renewed. */
const RENEW_BEFORE_MS = CLIENT_LIFETIME_MS / 2;

/** Timers do not notice when the system clock is changed, so the certificate is checked often. */
const REQUEUE_MS = 5 * 60_000;

export function talosConfigController({ clock }: { readonly clock: Clock }): Controller {
  return defineController({
    name: "cluster.TalosConfigController",
    primary: Cluster,
    inputs: inputsOf(clock),
    output: TalosConfig,
    plansTeardown: true,
    // No session starts with a certificate that expired while the server was down.
    isEager: true,
    plan: planTalosConfig,
    act: async (_cluster, { bundle }) => {
      // Backdated, so that a machine whose clock is behind accepts it.
      const validity = validityOf(clock, CLIENT_LIFETIME_MS, CLOCK_LEEWAY_MS);
      const client = await issueTalosClientCertificate(bundle.certs.os, {
        roles: ["os:admin"],
        ...validity,
      });
      return {
        ca: pemToBase64(trustedCaPem(bundle, "os")),
        crt: pemToBase64(client.crt),
        key: pemToBase64(client.key),
      };
    },
  });
}

/**
 * Keeps a certificate that matches the current CAs and is not due for renewal, or issues a new one.
 */
export function planTalosConfig(
  cluster: Resource<typeof Cluster>,
  { secrets, current, validForMs = 0, isNotYetValid, machinesLeft }: TalosConfigFacts,
): Plan<typeof TalosConfig, IssueClientCertificate> {
  const release = planRelease(cluster, machinesLeft);
  if (release !== undefined) return release;
  if (secrets === undefined) {
    return wait(ClusterReason.WaitingForDependency("the cluster's secrets"));
  }
  const bundle = bundleOfSecrets(secrets.spec);
  const isValid = !isNotYetValid && validForMs > RENEW_BEFORE_MS;
  if (current?.spec.ca === pemToBase64(trustedCaPem(bundle, "os")) && isValid) {
    return { kind: "write", spec: current.spec, retryAfterMs: REQUEUE_MS };
  }
  return { kind: "write", spec: {}, action: { bundle }, retryAfterMs: REQUEUE_MS };
}
