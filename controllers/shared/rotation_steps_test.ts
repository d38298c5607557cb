// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual } from "node:assert/strict";
import { createState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import {
  ClusterSecretsSpecSchema,
  SecretRotationSpec_Component as Component,
} from "../../proto/gen/omni/specs_pb.ts";
import { ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { SecretRotation } from "../../resources/rotation/rotation.ts";
import { parseContract } from "../../talos/config/contract.ts";
import { bundleToJson, generateBundle, trustedCaPem } from "../../talos/config/secrets/bundle.ts";
import { bundleOfMachine, secretsDuring, stepsOf, storedPair } from "./rotation_steps.ts";

Deno.test("workers drop the old Kubernetes CA one step before the control planes", async () => {
  const generate = () => generateBundle({ contract: parseContract("v1.6"), nowMs: Date.now() });
  const [before, after] = await Promise.all([generate(), generate()]);
  const [old, next] = [before.certs.k8s, after.certs.k8s];
  const data = new TextEncoder().encode(bundleToJson(before));
  const state = createState({ store: openMemoryStore() }, []);
  const trust: string[] = [];
  for (const { name } of stepsOf("k8s")) {
    await putResource(state, SecretRotation, {
      id: "c",
      spec: {
        rotationStep: name,
        component: Component.KUBERNETES_CA,
        certs: { k8s: storedPair(old) },
        extraCerts: { k8s: storedPair(next) },
      },
    });
    const rotation = peekResource(state, SecretRotation, "c");
    const desired = secretsDuring(rotation, create(ClusterSecretsSpecSchema, { data }));
    await putResource(state, ClusterSecret, { id: "c", ...desired });
    const secrets = peekResource(state, ClusterSecret, "c");
    const trusted = (isControlPlane: boolean): string => {
      const text = secrets ? trustedCaPem(bundleOfMachine(secrets, isControlPlane), "k8s") : "";
      return Object.entries({ old, next }).filter(([, { crt }]) => text.includes(crt.trim()))
        .map(([which]) => which).join("+");
    };
    trust.push(`worker: ${trusted(false)}, control plane: ${trusted(true)}`);
  }
  deepStrictEqual([...new Set(trust)].slice(-3), [
    "worker: old+next, control plane: old+next",
    "worker: next, control plane: old+next",
    "worker: next, control plane: next",
  ]);
});
