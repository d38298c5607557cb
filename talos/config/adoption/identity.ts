// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the secrets, the name and the endpoint of a cluster from a control plane's configuration. @module */

import { CodedError, formatError } from "../../../lib/base/errors.ts";
import { type ConfigCa, configFacts, parseDocuments } from "../documents.ts";
import { MAIN_KIND } from "../schema/schema.ts";
import { type Bundle, bundleFromYaml, bundleToYaml } from "../secrets/bundle.ts";

/** The inputs of the generator that all machines of a cluster share. */
export interface ClusterIdentity {
  readonly bundle: Bundle;
  readonly clusterName: string;
  readonly endpoint: string;
}

function valueAt(value: unknown, path: string): unknown {
  return path.split(".").reduce((inner, step) => Object(inner)[step], value);
}

/**
 * Reads the identity.
 *
 * @throws CodedError `invalidArgument` if a value is missing, as on a worker.
 */
export function identityOf(config: string): ClusterIdentity {
  const documents = parseDocuments(config);
  const facts = configFacts(documents);
  const text = (kind: string, path: string): string => {
    const value = valueAt(documents.find((each) => each.kind === kind)?.value, path);
    return typeof value === "string" ? value : "";
  };
  // The name of the key tells which of the two secrets it was made from, whatever its provider.
  const keyOf = (provider: string, field: string): string =>
    text("KubeEtcdEncryptionConfig", `config.resources.0.providers.0.${provider}.keys.0.${field}`);
  const secret = keyOf("secretbox", "secret") || keyOf("aescbc", "secret");
  const isAescbc = keyOf("secretbox", "name") === "key1" || keyOf("aescbc", "secret") !== "";
  const [aescbc, secretbox] = isAescbc ? [secret, ""] : ["", secret];
  const pair = (ca: ConfigCa | undefined) => ({ crt: ca?.crt ?? "", key: ca?.key ?? "" });
  const unchecked = bundleToYaml({
    cluster: { id: facts.clusterId ?? "", secret: facts.clusterSecret ?? "" },
    secrets: {
      bootstrapToken: facts.bootstrapToken ?? "",
      aescbcEncryptionSecret: aescbc || text(MAIN_KIND, "cluster.aescbcEncryptionSecret"),
      secretboxEncryptionSecret: secretbox || text(MAIN_KIND, "cluster.secretboxEncryptionSecret"),
    },
    trustdInfo: { token: facts.machineToken ?? "" },
    certs: {
      etcd: pair(facts.etcdCa),
      k8s: pair(facts.kubernetesCa),
      k8sAggregator: pair(facts.aggregatorCa),
      k8sServiceAccount: { key: facts.serviceAccountKey ?? "" },
      os: pair(facts.osCa),
    },
  });
  const { clusterName, endpoint } = facts;
  if (clusterName === undefined || endpoint === undefined) {
    throw new CodedError("invalidArgument", "the cluster's name or endpoint is missing");
  }
  try {
    return { bundle: bundleFromYaml(unchecked), clusterName, endpoint };
  } catch (error) {
    throw new CodedError(
      "invalidArgument",
      `its secrets are not a valid secrets bundle: ${formatError(error)}`,
    );
  }
}
