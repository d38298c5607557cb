machine:
  kubelet: image: x
