exports.up = knex => knex.schema.createTable('sessions', table => {
  table.string('id').primary();
  table.bigInteger('used_at');
});

exports.down = knex => knex.schema.dropTable('sessions');
