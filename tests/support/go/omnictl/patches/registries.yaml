machine:
  registries:
    mirrors:
      registry-0.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-0
      registry-1.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-1
      registry-2.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-2
      registry-3.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-3
      registry-4.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-4
      registry-5.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-5
      registry-6.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-6
      registry-7.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-7
      registry-8.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-8
      registry-9.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-9
      registry-10.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-10
      registry-11.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-11
      registry-12.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-12
      registry-13.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-13
      registry-14.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-14
      registry-15.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-15
      registry-16.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-16
      registry-17.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-17
      registry-18.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-18
      registry-19.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-19
      registry-20.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-20
      registry-21.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-21
      registry-22.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-22
      registry-23.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-23
      registry-24.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-24
      registry-25.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-25
      registry-26.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-26
      registry-27.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-27
      registry-28.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-28
      registry-29.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-29
      registry-30.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-30
      registry-31.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-31
      registry-32.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-32
      registry-33.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-33
      registry-34.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-34
      registry-35.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-35
      registry-36.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-36
      registry-37.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-37
      registry-38.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-38
      registry-39.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-39
      registry-40.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-40
      registry-41.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-41
      registry-42.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-42
      registry-43.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-43
      registry-44.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-44
      registry-45.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-45
      registry-46.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-46
      registry-47.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-47
      registry-48.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-48
      registry-49.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-49
      registry-50.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-50
      registry-51.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-51
      registry-52.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-52
      registry-53.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-53
      registry-54.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-54
      registry-55.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-55
      registry-56.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-56
      registry-57.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-57
      registry-58.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-58
      registry-59.example.org:
        endpoints:
          - https://mirror.example.org/v2/registry-59
