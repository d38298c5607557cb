// SPDX-License-Identifier: AGPL-3.0-or-later

/** JSONPath templates with the output of `kubectl`, which `tests/cli/jsonpath_test.ts` confirms. @module */

/** A Kubernetes object. Its keys are sorted, as `kubectl` prints them. */
export const DOCUMENT = {
  apiVersion: "example.org/v1",
  kind: "Fleet",
  metadata: { labels: { "example.org/rack-id": "4", "gpu": "" }, name: "one" },
  spec: {
    empty: [],
    machines: [
      { cores: 4, disks: [{ size: 10 }, { size: 20 }], name: "a", ready: true, role: "worker" },
      { cores: 16, disks: [{ size: 30 }], name: "b c", ready: false },
      { cores: 8, disks: [], name: "d", ready: true, role: "control-plane" },
    ],
    ratio: 1.5,
  },
};

/** The output of each template; `undefined` if it fails. */
export const CASES: Readonly<Record<string, string | undefined>> = {
  "{.metadata.name}": "one",
  "name: { $.metadata.name }, {@.kind}}": "name: one, Fleet}",
  "{.metadata.labels.example\\.org/rack-id}": "4",
  "{.metadata['labels']['example\\.org/rack-id']}": "4",
  "{.metadata.labels}": '{"example.org/rack-id":"4","gpu":""}',
  "{.spec.ratio} {.spec.empty} {.spec.machines[0].disks}": '1.5 [] [{"size":10},{"size":20}]',
  "<{.missing.deeper}{.metadata.constructor}{.spec.empty[*]}>": "<>",
  "{.spec.machines[*].name}": "a b c d",
  "{.spec.machines[*].role}": "worker control-plane",
  "{.spec.machines[-1].name} {.spec.machines[0,2].cores}": "d 4 8",
  "{.spec.machines[1:].cores}|{.spec.machines[:-1].cores}|{.spec.machines[::2].cores}":
    "16 8|4 16|4 8",
  "{.spec.machines[*]['cores','ready']}": "4 16 8 true false true",
  "{.spec.machines[0].disks[0].*}": "10",
  "{.spec.machines..size}": "10 20 30",
  '{.spec.machines[?(@.name=="b c")].cores}': "16",
  "{.spec.machines[?(@.role != 'worker')].name}": "d",
  "{.spec.machines[?(@.cores>=8)].cores} {.spec.machines[?(@.cores<8)].cores}": "16 8 4",
  "{.spec.machines[?(@.ready==false)].name}": "b c",
  "{.spec.machines[?(@.role)].name}": "a d",
  '{range .spec.machines[*]}{.name}{"\\t"}{.cores}{"\\n"}{end}': "a\t4\nb c\t16\nd\t8\n",
  "{range .spec.machines[:2]}{.name}:{range .disks[*]} {.size}{end};{end}.": "a: 10 20;b c: 30;.",
  "{range .spec.empty[*]}x{end}{'}'}": "}",
  "{.spec.machines[3]}": undefined,
  "{.spec.empty[0]}": undefined,
  "{.metadata.name": undefined,
  "{.spec.machines[x]}": undefined,
  "{.spec.machines[::0]}": undefined,
  "{.spec.machines[?(@.cores=4)]}": undefined,
  "{name}": undefined,
  "{end}": undefined,
};
