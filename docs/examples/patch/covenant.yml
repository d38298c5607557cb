# What the scenarios "patch" and "converge" share.
input:
  health_check:
    type: string
    default: systemctl is-system-running --wait
    description: A shell command that changes nothing, and succeeds on a healthy host
