Rails.application.routes.draw do
  post '/notes/:name', to: lambda { |env|
    Note.create!(name: ActionDispatch::Request.new(env).params[:name])
    [201, {}, []]
  }
end
