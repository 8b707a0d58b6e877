exports.up = knex => knex.schema.createTable('notes', table => {
  table.increments();
  table.string('name');
});

exports.down = knex => knex.schema.dropTable('notes');
