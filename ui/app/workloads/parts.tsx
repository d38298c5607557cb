// SPDX-License-Identifier: AGPL-3.0-or-later

/** The filters, links and error states that the pod and event lists share. @module */

import type { ReactNode } from "react";
import { formatError } from "../../../lib/base/errors.ts";
import type { Remote } from "../../core/connection/remote.ts";
import { useDebounced } from "../../core/hooks/debounced.ts";
import { path, useParam } from "../../core/hooks/host.ts";
import { FilterField, TextField } from "../../core/parts/form.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { Text } from "../../core/parts/text.tsx";
import "./workloads.css";

/** The path of a pod's page. */
export function podPath(cluster: string, pod: { namespace: string; name: string }): string {
  return path`/clusters/${cluster}/pods/${pod.namespace}/${pod.name}`;
}

/** The namespace and node in the URL, once the user has stopped typing. */
export function useScope(): { namespace: string; node: string } {
  const [[namespace], [node]] = [useParam("namespace"), useParam("node")];
  return { namespace: useDebounced(namespace.trim()), node: useDebounced(node.trim()) };
}

/**
 * The filters of a list. Namespace and node are typed, because a user who may read one namespace
 * may not list the others.
 */
export function Filters({ what, rows, children }: {
  what: string;
  rows: readonly { readonly namespace: string; readonly node: string }[];
  children: ReactNode;
}) {
  const [[namespace, setNamespace], [node, setNode]] = [useParam("namespace"), useParam("node")];
  const [filter, setFilter] = useParam("q");
  const valuesOf = (field: "namespace" | "node") =>
    [...new Set(rows.map((row) => row[field]))].filter(Boolean).sort();
  return (
    <div className="row workload-filters">
      <FilterField
        label={`Filter ${what}`}
        placeholder="Filter: word, !excluded"
        value={filter}
        onChange={setFilter}
      />
      <TextField
        label="Namespace"
        placeholder="All"
        value={namespace}
        onChange={setNamespace}
        suggestions={valuesOf("namespace")}
      />
      <TextField
        label="Node"
        placeholder="All"
        value={node}
        onChange={setNode}
        suggestions={valuesOf("node")}
      />
      {children}
    </div>
  );
}

/** Like `Load`, but a refusal points to Kubernetes RBAC, which a role in Batuta does not replace. */
export function LoadAsUser<T>(props: Parameters<typeof Load<T>>[0]) {
  const { status, error }: Remote<T> = props.of;
  if (status !== "forbidden") return <Load {...props} />;
  return (
    <Empty
      icon="lock"
      title={`You are not allowed to see ${props.what}`}
      help="access/kubectl#your-identity-in-the-cluster"
    >
      <p>
        <Text value={formatError(error)} />
      </p>
      <p>
        You have the same permissions here as with kubectl. Choose a namespace that you may read, or
        ask for a role binding, for example of the role view to the group batuta:readers.
      </p>
    </Empty>
  );
}
