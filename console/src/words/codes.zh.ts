// What the server finds, by its codes. The English texts come from the server.

/** What would happen to a message. */
export const notes: Record<string, string> = {
  memory_alarm: '生产者已被阻塞：内存不足',
  disk_alarm: '生产者已被阻塞：磁盘空间不足',
  internal_exchange: '这是内部交换机，客户端不能向其发布消息',
  vhost_refused: '该用户无权访问此虚拟主机',
  write_refused: '该用户无权写入此交换机',
  key_refused: '该用户在此交换机上不能使用这个路由键',
  duplicate: '丢弃该消息：之前已有相同的消息',
  full_drops_oldest: '队列已满：最旧的消息将被移除',
  full_refuses: '队列已满，拒绝该消息',
  full_dead_letters: '队列已满：该消息将成为死信',
  expires_at_once: '若没有消费者立即接收，该消息即过期',
  expires: '等待过久的消息会过期',
  dead_letter_cycle: '若在后续队列中也过期，消息将被丢弃：它不会返回已过期过的队列',
  no_consumer: '没有消费者：消息会一直等待',
};

/** Why messages are not moved. */
export const staying: Record<string, string> = {
  queue_full: '队列 {queue} 已满',
  queue_keeps_nothing: '队列 {queue} 不保留消息：消息会立即过期',
  queue_deleted: '队列 {queue} 已被删除',
  waiting: '它们正在等待下一次投递或死信目标',
  same_queue: '它们就是在 {queue} 中成为死信的，且仍在该队列中',
  memory_alarm: notes.memory_alarm!,
  disk_alarm: notes.disk_alarm!,
};

/** Actions of the audit log. */
export const actions: Record<string, string> = {
  'declare exchange': '声明交换机',
  'declare topic': '声明主题',
  'delete exchange or topic': '删除交换机或主题',
  'declare queue': '声明队列',
  'delete queue': '删除队列',
  bind: '绑定',
  unbind: '解除绑定',
  'set group': '设置消费者组',
  'delete group': '删除消费者组',
  'set user': '设置用户',
  'delete user': '删除用户',
  'set virtual host': '设置虚拟主机',
  'delete virtual host': '删除虚拟主机',
  'set policy': '设置策略',
  'delete policy': '删除策略',
  'set parameter': '设置参数',
  'delete parameter': '删除参数',
  'set permission': '设置权限',
  'delete permission': '删除权限',
  'set topic permission': '设置主题权限',
  'delete topic permission': '删除主题权限',
  'purge queue': '清空队列',
  'delete expired queue': '删除过期队列',
  'delete unused queue': '删除无人使用的队列',
  'move messages': '移动消息',
  'retry dead letters': '重新投递死信',
  'delete messages': '删除消息',
  'reset group': '重置消费者组',
  'set alarm limit': '设置告警阈值',
  'raise alarm': '触发告警',
  'end raised alarm': '结束告警',
  'suspend listeners': '暂停监听端口',
  'resume listeners': '恢复监听端口',
  'set log level': '设置日志级别',
  'set channel limit': '设置信道上限',
  'start tracing': '开始跟踪',
  'stop tracing': '停止跟踪',
  'test bridge': '测试桥接',
  'close connection': '关闭连接',
};

/** Parts of definitions. */
export const categories: Record<string, string> = {
  definitions: '定义',
  users: '用户',
  vhosts: '虚拟主机',
  permissions: '权限',
  topic_permissions: '主题权限',
  parameters: '参数',
  global_parameters: '全局参数',
  policies: '策略',
  exchanges: '交换机',
  queues: '队列',
  bindings: '绑定',
};
