// SPDX-License-Identifier: AGPL-3.0-or-later

import { useHostName } from "../hooks/fleet.ts";
import { Text } from "../parts/text.tsx";

const UUID = /[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}/;

/** Shows a resource ID, with a host name in place of the UUID of a machine. */
export function ResourceName({ id }: { id: string }) {
  const [uuid] = UUID.exec(id) ?? [];
  return uuid === undefined ? <Text value={id} /> : <MachineName id={id} uuid={uuid} />;
}

function MachineName({ id, uuid }: { id: string; uuid: string }) {
  const name = useHostName(uuid);
  return (
    <span title={name && id}>
      <Text value={id.replace(uuid, () => name ?? uuid)} />
    </span>
  );
}
