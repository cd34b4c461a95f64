# Every module of the collection. Those that can use both the tools and the HTTP API do so.
- hosts: localhost
  gather_facts: false
  collections: [community.rabbitmq]
  vars:
    api: &api
      login_host: 127.0.0.1
      login_port: "{{ management }}"
      login_user: guest
      login_password: guest
  tasks:
    - name: plugins
      rabbitmq_plugin: {names: "rabbitmq_management,rabbitmq_prometheus"}
    - name: feature flag
      rabbitmq_feature_flag: {name: quorum_queue}
    - name: virtual host by the tool
      rabbitmq_vhost: {name: shop, tracing: true}
    - name: user by the tool
      rabbitmq_user:
        user: operator
        password: two words
        update_password: always
        tags: administrator,monitoring
        permissions: [{vhost: shop, configure_priv: ".*", write_priv: ".*", read_priv: ".*"}]
        topic_permissions: [{vhost: shop, exchange: amq.topic, write_priv: '^a\.', read_priv: ".*"}]
    - name: virtual host by the API
      rabbitmq_vhost: {<<: *api, name: office, tracing: true}
    - name: user by the API
      rabbitmq_user:
        <<: *api
        user: app
        password: sesame
        update_password: always
        permissions: [{vhost: shop, configure_priv: "^$", write_priv: ".*", read_priv: "^orders"}]
        topic_permissions: [{vhost: shop, exchange: amq.topic, write_priv: "^b", read_priv: ".*"}]
    - name: limits of a user
      rabbitmq_user_limits: {user: app, max_connections: 5, max_channels: 10}
    - name: limits of a virtual host
      rabbitmq_vhost_limits: {vhost: shop, max_connections: 20, max_queues: 30}
    - name: one limit only
      rabbitmq_vhost_limits: {vhost: /, max_queues: 1000}
    - name: policy by the tool
      rabbitmq_policy:
        name: limit
        vhost: shop
        pattern: '^orders\b'
        apply_to: queues
        priority: "2"
        tags: {max-length: 100, ha-mode: all, queue-master-locator: min-masters}
    - name: policy by the API
      rabbitmq_policy: {<<: *api, name: expiry, vhost: office, pattern: ".*", tags: {message-ttl: 1000}}
    - name: parameter
      rabbitmq_parameter:
        component: operator_policy
        name: ceiling
        vhost: shop
        value: '{"pattern": ".*", "apply-to": "queues", "priority": 0, "definition": {"max-length": 1000}}'
    - name: global parameter
      rabbitmq_global_parameter: {name: cluster_name, value: '"shop"'}
    - name: exchange
      rabbitmq_exchange: {<<: *api, name: events, vhost: shop, type: topic}
    - name: queue
      rabbitmq_queue: {<<: *api, name: orders, vhost: shop, max_priority: 5, dead_letter_exchange: amq.fanout}
    - name: binding
      rabbitmq_binding:
        <<: *api
        vhost: shop
        source: events
        destination: orders
        destination_type: queue
        routing_key: "order.#"
        arguments: {owner: shop}
    # These are actions: with RabbitMQ, too, they always report a change.
    - name: message
      tags: once
      rabbitmq_publish:
        url: "amqp://app:sesame@127.0.0.1:{{ amqp }}/shop"
        exchange: events
        routing_key: order.new
        body: hello
    - name: drain
      tags: once
      rabbitmq_upgrade: {action: drain}
    - name: revive
      rabbitmq_upgrade: {action: revive}
