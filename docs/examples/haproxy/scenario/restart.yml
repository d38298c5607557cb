- name: Restart nginx
  module: core.service.restarted
  params: { name: nginx }

- name: Check the release
  module: core.http.probe
  retry: { count: 5, delay: 1s }
  params: { url: "http://127.0.0.1:8080/", allow_http: true, allow_private: true }
